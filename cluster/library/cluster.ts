/** Implements `Cluster` on top of any backend: waiting, resolving fault targets, and idempotent closing. */
import { readObjects } from '../state/backup/rewind.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { requireRealNextTick } from '../../lib/platform/node/mocks.ts'
import { warnOfUnknownOptions } from '../../lib/platform/node/warnings.ts'
import type { ClusterBackend } from './backend.ts'
import { Attachments } from './clients/attachments.ts'
import { publicClient } from './clients/object-client.ts'
import { createFaults, currentLeaderOf } from './faults.ts'
import { clusterInternals } from './internals.ts'
import { applyObjects, readManifests } from './manifests.ts'
import { resetCluster } from './reset.ts'
import type { LibrarySettings } from './settings.ts'
import { openSnapshot, requireCompatible, LibrarySnapshot } from './snapshot.ts'
import type { Cluster, ProcessState } from './types.ts'

const pollMs = 25
/** How long a wait that has timed out may take to list the state of the processes. */
const statusTimeoutMs = 2_000

export function createCluster(base: ClusterBackend, settings: LibrarySettings): Cluster {
  const attachments = new Attachments(base)
  const backend = attachments.extendedBackend()
  const closed = new AbortController()
  let closing: Promise<void> | undefined
  const close = async (): Promise<void> => {
    settings.signal?.removeEventListener('abort', onAbort)
    closed.abort(new Error('the cluster is closed'))
    closing ??= backend.close()
    if (settings.isolation !== 'sim') requireRealNextTick()
    return closing
  }
  const open = (): ClusterBackend => {
    settings.signal?.throwIfAborted()
    if (closing) throw new Error('the cluster is closed')
    if (settings.isolation === 'process') requireRealNextTick()
    attachments.throwIfViolated()
    return backend
  }
  const attached = (): Attachments => {
    open()
    return attachments
  }
  // If closing fails, the test learns of it from its own call to `close`.
  const onAbort = (): void => {
    void close().catch(() => {})
  }
  settings.signal?.addEventListener('abort', onAbort)
  const waitFor = createWait(open, settings)
  const faults = createFaults(open, waitFor, settings, closed.signal)
  const client = publicClient(backend.client)
  const cluster: Cluster = {
    client,
    get kubeconfig() {
      return open().kubeconfig()
    },
    get kubeconfigPath() {
      return open().kubeconfigPath()
    },
    faults,
    apply: async (...manifests) =>
      applyObjects({ client: publicClient(open().client), waitFor }, readManifests(manifests, settings)),
    snapshot: async () => new LibrarySnapshot(await backend.track(readObjects(open().store())), settings),
    reset: async (source) => {
      const snapshot = await openSnapshot(source)
      requireCompatible(snapshot, settings)
      await faults.heal()
      await attached().suspendInvariants(() => resetCluster(base, snapshot))
    },
    status: async () => open().status(),
    connect: async (options) => attached().connect(options),
    runController: async (name, program, options) => attached().runController(name, program, options),
    invariant: async (name, check) => attached().addInvariant(name, check),
    leader: createLeaderWait(backend, waitFor),
    waitFor,
    nowMs: () => backend.clock.monotonicMs(),
    sleep: async (durationMs) => open().sleep(durationMs),
    close,
    [Symbol.asyncDispose]: close,
  }
  clusterInternals.set(cluster, { ...backend, closed: closed.signal, settings })
  return cluster
}

function createLeaderWait(backend: ClusterBackend, waitFor: Cluster['waitFor']): Cluster['leader'] {
  return (options = {}) => {
    const { not, timeoutMs, signal } = warnOfUnknownOptions('leader', options, ['not', 'timeoutMs', 'signal'])
    const what = not === undefined ? 'a leader' : `a leader other than ${not}`
    const probe = async (): Promise<string | undefined> => {
      const name = currentLeaderOf(await backend.status())
      return name === not ? undefined : name
    }
    return waitFor(what, probe, { timeoutMs, signal })
  }
}

function createWait(open: () => ClusterBackend, settings: LibrarySettings): Cluster['waitFor'] {
  return async (what, probe, options = {}) => {
    warnOfUnknownOptions('waitFor', options, ['timeoutMs', 'signal'])
    const { timeoutMs = settings.timeoutMs, signal } = options
    const { clock } = open()
    const deadlineMs = clock.monotonicMs() + timeoutMs
    let lastError: unknown
    let found: unknown
    let isProbing = false
    const attempt = async (): Promise<void> => {
      isProbing = true
      try {
        found = await probe()
      } catch (error) {
        lastError = error
      }
      isProbing = false
    }
    // The probe is not awaited, so the deadline also applies to one that never settles.
    while (clock.monotonicMs() < deadlineMs) {
      signal?.throwIfAborted()
      if (!isProbing) void attempt()
      await open().sleep(pollMs)
      if (found) return found as never // unsafe: a truthy result of `probe`
    }
    const lines = [
      `timed out after ${timeoutMs} ms waiting for ${what}`,
      ...(lastError === undefined ? [] : [`last error: ${messageOf(lastError)}`]),
      ...(await describeProcesses(open())),
      ...(settings.isolation === 'sim' ? [`seed: ${settings.seed}`] : []),
    ]
    throw new Error(lines.join('\n  '), { cause: lastError })
  }
}

function describeProcesses(backend: ClusterBackend): Promise<readonly string[]> {
  const deadline = { clock: backend.platform.clock, timeoutMs: statusTimeoutMs, attempted: 'status' }
  return withDeadline(deadline, (signal) => untilAborted(backend.status(), signal)).then(
    (states) => unhealthyAmong(states).map(describe),
    (error: unknown) => [`the state of the processes is unknown (${messageOf(error)})`],
  )
}

/** The processes that have a failure, and all members of a store that has no leader. */
function unhealthyAmong(states: readonly ProcessState[]): readonly ProcessState[] {
  const healthy = [
    'running',
    ...(currentLeaderOf(states) === undefined ? [] : ['leader', 'follower', 'learner']),
  ]
  return states.filter(({ state, isCut }) => isCut || !healthy.includes(state))
}

function describe({ name, state, isCut, term, commitIndex }: ProcessState): string {
  return `${name}: ${state}${isCut ? ', cut off' : ''}${term === undefined ? '' : `, term ${term}, commit ${commitIndex}`}`
}
