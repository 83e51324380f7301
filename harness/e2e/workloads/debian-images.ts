/**
 * Container images made of the programs of installed Debian packages and the libraries that they load. No
 * registry is needed.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import type { ImageDescription, RootfsEntry } from '../../../kubelet/images/image-build.ts'
import { webImages } from '../../../kubelet/images/web-image.ts'

/** By image: a program's name in it, and on this machine. */
export const imagePrograms = {
  // Debian's redis-server is a link to this program of redis-tools, a package that starts no service.
  redis: { 'redis-server': 'redis-check-rdb', 'redis-cli': 'redis-cli' },
  etcd: { etcd: 'etcd', etcdctl: 'etcdctl' },
  node: { node: process.execPath },
} as const

export type ImageName = keyof typeof imagePrograms

/**
 * `skedia.local/<name>:1`: the programs on top of the busybox of the first images.
 * @throws when one is not installed
 */
export function debianImage(name: ImageName): ImageDescription {
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const base = webImages(readFileSync('/bin/busybox'), architecture)[0]?.layers ?? []
  const sources = new Map(Object.entries(imagePrograms[name]).flatMap(filesOf))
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

/** Pairs of a path in the image and one on this machine. Only the dynamic loader must keep its place. */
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
