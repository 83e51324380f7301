/** Builds container images from installed programs and their shared libraries, without a registry. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import type { ImageDescription, RootfsEntry } from '../../../kubelet/images/image-build.ts'
import { webImages } from '../../../kubelet/images/web-image.ts'

/** For each image, maps program names in the image to programs on this machine. */
export const imagePrograms = {
  // Debian's redis-server is a link to this program of redis-tools, a package that starts no service.
  redis: { 'redis-server': 'redis-check-rdb', 'redis-cli': 'redis-cli' },
  etcd: { etcd: 'etcd', etcdctl: 'etcdctl' },
  nats: { 'nats-server': '/usr/sbin/nats-server' },
  node: { node: process.execPath },
} as const

export type ImageName = keyof typeof imagePrograms

/**
 * `skedia.local/<name>:1`: the programs on top of the built-in busybox image.
 * @throws if one is not installed
 */
export function debianImage(name: ImageName): ImageDescription {
  return imageWith(name, imagePrograms[name])
}

/** Likewise for any programs. `paths` are further files, which keep their place. */
export function imageWith(
  name: string,
  programs: Readonly<Record<string, string>>,
  paths: readonly string[] = [],
): ImageDescription {
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const base = webImages(readFileSync('/bin/busybox'), architecture)[0]?.layers ?? []
  const sources = new Map([
    ...Object.entries(programs).flatMap(filesOf),
    ...paths.map((path) => [path, path] as const),
  ])
  const layer = Array.from(
    sources,
    ([path, source]): RootfsEntry => ({ type: 'file', path, content: readFileSync(source), mode: 0o755 }),
  )
  return {
    name: `skedia.local/${name}:1`,
    architecture,
    layers: [...base, layer],
    config: { Env: ['PATH=/bin'] },
  }
}

/** Pairs of image path and host path. Only the dynamic loader must keep its path. */
function filesOf([name, program]: readonly [string, string]): readonly (readonly [string, string])[] {
  const path = execFileSync('which', [program], { encoding: 'utf8' }).trim()
  const libraries = execFileSync('ldd', [path], { encoding: 'utf8' }).matchAll(/(=> )?(\/\S+) \(/g)
  return [
    [`/bin/${name}`, path],
    ...Array.from(
      libraries,
      ([, arrow, source = '']) => [arrow ? `/lib/${basename(source)}` : source, source] as const,
    ),
  ]
}
