/**
 * Removes what a pod leaves on the node. A cleanup that fails is repeated until it succeeds, and is reported
 * meanwhile. Nothing about it is stored: the next kubelet finds the leftovers themselves (`podsOnNode`).
 */
import { messageOf } from '../platform/assert.ts'
import { sleep } from '../platform/clock.ts'
import { sometimes } from '../platform/coverage.ts'
import { backoffMs } from '../platform/liveness.ts'
import type { TaskGroup } from '../platform/tasks.ts'
import type { KubeletPlatform } from './platform.ts'
import type { WorkerContext } from './worker-context.ts'

const retries = { baseMs: 500, maxMs: 30_000 } as const
/** A CSI driver takes a few seconds to register again after a restart, so early failures are normal. */
const quietFailures = 5

export class Cleanups {
  readonly #platform: KubeletPlatform
  readonly #tasks: TaskGroup
  /** By subject: the error of a cleanup that keeps failing, or undefined. */
  readonly #pending = new Map<string, string | undefined>()

  constructor(platform: KubeletPlatform, tasks: TaskGroup) {
    this.#platform = platform
    this.#tasks = tasks
  }

  isPending(subject: string): boolean {
    return this.#pending.has(subject)
  }

  /** The cleanups that keep failing, as sentences. */
  failures(): readonly string[] {
    return [...this.#pending].flatMap(([subject, error]) =>
      error === undefined ? [] : `cannot clean up ${subject}: ${error}`,
    )
  }

  /** Runs `work`, which must be idempotent, until it succeeds. Does nothing if `subject` is pending. */
  run(subject: string, work: (signal: AbortSignal) => Promise<void>): void {
    if (this.#pending.has(subject)) return
    const { clock, log } = this.#platform
    this.#pending.set(subject, undefined)
    this.#tasks.run('clean up', async (signal) => {
      for (let failures = 0; ; failures += 1) {
        try {
          await work(signal)
          this.#pending.delete(subject)
          sometimes('kubelet: a cleanup succeeds after it has failed', failures > 0)
          return
        } catch (error) {
          signal.throwIfAborted()
          if (failures >= quietFailures) this.#pending.set(subject, messageOf(error))
          if (failures === quietFailures)
            log.warn('a cleanup keeps failing; retrying', { subject, error: messageOf(error) })
        }
        await sleep(clock, backoffMs(retries, failures), signal)
      }
    })
  }
}

/** For a sandbox that no pod uses, if it exists. */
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
