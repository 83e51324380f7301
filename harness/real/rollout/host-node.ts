/** A container that runs this machine's own Node.js, so that a JavaScript program in a pod needs no image. */
import { existsSync, realpathSync } from 'node:fs'
import { dirname } from 'node:path'
import { execPath, report } from 'node:process'
import { webImageNames } from '../../../kubelet/images/web-image.ts'
import { fieldOf, trusted } from '../../../lib/api/meta/json.ts'
import type { Container, Volume } from '../../../lib/api/types.ts'

export const nodeInPod = '/skedia/node'
/** Debian's build loads some of its built-in modules from here. */
const debianModules = '/usr/share/nodejs'

/** Mounts the program and its shared libraries, read-only, into the built-in image. */
export function hostNode(): {
  readonly volumes: readonly Volume[]
  readonly container: Pick<Container, 'image' | 'imagePullPolicy' | 'env' | 'volumeMounts'>
} {
  const loaded = trusted<readonly string[]>(fieldOf(report.getReport(), 'sharedObjects'))
  const libraries = loaded.filter(
    (path) => path.startsWith('/') && !path.endsWith('.node') && existsSync(path),
  )
  const mounts = [
    { source: execPath, mountPath: nodeInPod },
    ...[...libraries, debianModules].filter(existsSync).map((path) => ({ source: path, mountPath: path })),
  ]
  return {
    volumes: mounts.map(({ source }, index) => ({
      name: `node-${index}`,
      hostPath: { path: realpathSync(source) },
    })),
    container: {
      image: webImageNames[0],
      imagePullPolicy: 'Never',
      env: [
        { name: 'LD_LIBRARY_PATH', value: [...new Set(libraries.map((path) => dirname(path)))].join(':') },
      ],
      volumeMounts: mounts.map(({ mountPath }, index) => ({
        name: `node-${index}`,
        mountPath,
        readOnly: true,
      })),
    },
  }
}
