/**
 * Gives the user of `skedia up` access to the cluster: a client copy under sudo, and a kubeconfig context.
 */
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import {
  type ClientCopy,
  readClientFiles,
  writeClientCopy,
} from '../../cluster/state/kubeconfig/client-copy.ts'
import { sudoUserOf, untrustedAncestorOf } from '../../cluster/host/sudo-user.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'

interface AccessOptions {
  readonly shell: Shell
  readonly files: Files
  readonly flags: { readonly mergeKubeconfig?: boolean; readonly ephemeral?: boolean }
  readonly onNote: (note: string) => void
  /** Aborts when the cluster stops. */
  readonly signal: AbortSignal
}

/** Returns the directory that the user's commands and kubectl use. */
export async function grantAccess(options: AccessOptions, found: FoundCluster): Promise<string> {
  const { shell, flags } = options
  const copy = flags.ephemeral || sudoUserOf(shell) === undefined ? undefined : maintainCopy(options, found)
  const { dir, files, home } = copy ?? { dir: found.dir, files: options.files, home: shell.env['HOME'] }
  const { mergedInto } = clusterPaths(dir)
  // A context that was requested once is updated at every start, because the port may have changed.
  if (flags.mergeKubeconfig || files.exists(mergedInto)) {
    const { mergeContext, userKubeconfigPath } = await import(
      '../../cluster/state/kubeconfig/user-kubeconfig.ts'
    )
    const path = flags.mergeKubeconfig
      ? userKubeconfigPath({ ...shell, env: { ...shell.env, HOME: home } }, files)
      : files.readText(mergedInto)
    options.onNote(mergeContext(files, { cluster: found.cluster, dir }, path))
  }
  return dir
}

function maintainCopy(
  { shell, files, onNote, signal }: AccessOptions,
  found: FoundCluster,
): ClientCopy | undefined {
  const untrusted = untrustedAncestorOf(files, found.dir)
  if (untrusted !== undefined)
    onNote(`anyone who can write to ${untrusted} can replace this cluster's directory and become root`)
  let last: { readonly content: string; readonly copy: ClientCopy | undefined } | undefined
  const update = (): ClientCopy | undefined => {
    try {
      // Write only if the content has changed. One change causes several file events, and each write as the
      // user blocks this process, which also runs the load balancer.
      const content = JSON.stringify(readClientFiles(files, found.dir))
      if (last?.content !== content) last = { content, copy: writeClientCopy(shell, files, found) }
      return last.copy
    } catch (error) {
      onNote(`cannot give ${shell.env['SUDO_USER']} access to the cluster: ${messageOf(error)}`)
      return undefined
    }
  }
  // Membership changes rewrite cluster.json, and certificate renewal rewrites the kubeconfig.
  const watcher = files.watch(found.dir, update)
  signal.addEventListener('abort', () => watcher.close(), { once: true })
  return update()
}
