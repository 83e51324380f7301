/** Finds and removes what pods leave on the node. */
import type { WorkerContext } from './worker-context.ts'

/** Tears down a sandbox that no pod uses, in the background. It need not exist. */
export function removeSandboxLater({ cleanups, host: { network } }: WorkerContext, id: string): void {
  cleanups.run(`sandbox ${id}`, async () => {
    if ((await network.list()).some((sandbox) => sandbox.id === id)) await network.tearDown(id)
  })
}

/** The uids of all pods that have anything on the node. */
export async function podsOnNode({ host, storage, claims }: WorkerContext): Promise<ReadonlySet<string>> {
  const owned = [...(await host.runtime.list()), ...(await host.network.list())]
  return new Set([
    ...owned.map(({ podUid }) => podUid),
    ...(host.runtime.listPods?.() ?? []),
    ...(await storage.listPods()),
    ...claims.listPods(),
    ...(await host.checkpoints.list()),
  ])
}

/** Kills the pod's containers and removes everything of it, unless `isWanted` becomes true in between. */
export async function removePod(
  { host, storage, claims }: WorkerContext,
  uid: string,
  { isWanted, signal }: { readonly isWanted: () => boolean; readonly signal: AbortSignal },
): Promise<void> {
  const { runtime, network, checkpoints } = host
  const sandboxes = (await network.list()).filter(({ podUid }) => podUid === uid)
  const steps = [
    ...(await runtime.list(uid)).map((record) => () => runtime.remove(record.id)),
    ...sandboxes.map((sandbox) => () => network.tearDown(sandbox.id)),
    () => runtime.releasePod(uid),
    () => storage.removePod(uid),
    () => claims.release(uid, signal),
    () => checkpoints.remove(uid),
  ]
  for (const step of steps) if (!isWanted()) await step()
}
