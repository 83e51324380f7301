/**
 * Gives the user who ran `sudo skedia up` access to the cluster. The cluster's directory still belongs to
 * root. The files that a client needs are copied, with the user's permissions, to where that user's own
 * cluster would be. The user can edit the copy, so root never acts on its contents.
 */
import { canonicalPath } from '../../../lib/platform/host/canonical-path.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { asUser, filesOfUser, homeOfUser, type UserIds } from '../../../lib/platform/node/user-files.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { type FoundCluster, originOf } from '../directory/location.ts'
import type { Shell } from '../../host/shell.ts'
import { sudoUserOf } from '../../host/sudo-user.ts'

export interface ClientCopy {
  readonly dir: string
  /** The user's home directory. */
  readonly home: string
  /** Accesses files as the user. */
  readonly files: Files
}

/** `run/client-copy.json` in root's directory. */
interface CopyRecord extends UserIds {
  readonly dir: string
  readonly home: string
}

const copiedFiles = [
  'kubeconfig',
  'run/supervisor.json',
  'run/fault-token',
  ...['ca.crt', 'admin.crt', 'admin.key', 'store-ca.crt', 'admin-store.crt', 'admin-store.key'].map(
    (name) => `pki/${name}`,
  ),
  'cluster.json',
]

/** Creates or updates the copy. Undefined without sudo. @throws Error if the user cannot write it */
export function writeClientCopy(shell: Shell, files: Files, found: FoundCluster): ClientCopy | undefined {
  const user = sudoUserOf(shell)
  if (user === undefined) return undefined
  const home = homeOfUser(user)
  const preserved = shell.env['XDG_STATE_HOME']
  const state = preserved && files.stat(preserved)?.uid === user.uid ? preserved : `${home}/.local/state`
  const { name, id } = found.cluster
  // The user may have a cluster of the same name.
  const dir = asUser(user, () => {
    const candidates = [name, `${name}-sudo`, `${name}-${id}`].map((one) =>
      canonicalPath(files, `${state}/skedia/${one}`),
    )
    const chosen =
      candidates.find((path) => originOf(files, path) === found.dir) ??
      candidates.find((path) => !files.exists(path))
    if (chosen === undefined) throw new Error(`${candidates.join(', ')} are all in use`)
    return chosen
  })

  const record: CopyRecord = { ...user, dir, home }
  files.write(clusterPaths(found.dir).clientCopy, `${JSON.stringify(record)}\n`, { mode: 0o600 })
  const { pki, run, origin } = clusterPaths(dir)
  const texts = readClientFiles(files, found.dir)
  asUser(user, () => {
    for (const path of [dir, pki, run]) files.makeDirectory(path, { mode: 0o700 })
    files.write(origin, found.dir)
    for (const { path, text } of texts) files.write(`${dir}/${path}`, text, { mode: 0o600 })
  })
  return { dir, home, files: filesOfUser(files, user) }
}

/** The files of root's cluster in `dir` that belong in the copy. */
export function readClientFiles(
  files: Files,
  dir: string,
): readonly { readonly path: string; readonly text: string }[] {
  return copiedFiles
    .filter((path) => files.exists(`${dir}/${path}`))
    .map((path) => ({ path, text: files.readText(`${dir}/${path}`) }))
}

/** The copy of root's cluster in `dir`, unless the user has removed or replaced it. */
export function findClientCopy(files: Files, dir: string): ClientCopy | undefined {
  const path = clusterPaths(dir).clientCopy
  if (!files.exists(path)) return undefined
  const record: CopyRecord = JSON.parse(files.readText(path))
  const userFiles = filesOfUser(files, record)
  return originOf(userFiles, record.dir) === dir ? { ...record, files: userFiles } : undefined
}
