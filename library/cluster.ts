/** Implements `Cluster` on top of any backend: waiting, resolving fault targets, and idempotent closing. */
import { readObjects } from '../cluster/backup/rewind.ts'
import { isRole } from '../cluster/supervisor/roles.ts'
import { messageOf } from '../platform/assert.ts'
import { warn, warnOfUnknownOptions } from '../platform/node/warnings.ts'
import type { Backend, ProcessAction } from './backend.ts'
import { Attachments } from './clients/attachments.ts'
import { publicClient } from './clients/object-client.ts'
import { applyObjects, readManifests } from './manifests.ts'
import { resetCluster } from './reset.ts'
import type { Settings } from './settings.ts'
import { openSnapshot, requireCompatible, Snapshot } from './snapshot.ts'
import type { Cluster, Faults, ProcessState } from './types.ts'

const pollMs = 25

export function createCluster(base: Backend, settings: Settings): Cluster {
  const attachments = new Attachments(base)
  const backend = attachments.extendedBackend()
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => {
    settings.signal?.removeEventListener('abort', onAbort)
    closing ??= backend.close()
    return closing
  }
  const open = (): Backend => {
    settings.signal?.throwIfAborted()
    if (closing) throw new Error('the cluster is closed')
    attachments.throwIfViolated()
    return backend
  }
  const attached = (): Attachments => {
    open()
    return attachments
  }
  // A later call to `close` still rejects.
  const onAbort = (): void => void close().catch(() => {})
  settings.signal?.addEventListener('abort', onAbort)
  const waitFor = createWait(open, settings)
  const leader: Cluster['leader'] = (options = {}) => {
    const { not, timeoutMs, signal } = warnOfUnknownOptions('leader', options, ['not', 'timeoutMs', 'signal'])
    const what = not === undefined ? 'a leader' : `a leader other than ${not}`
    const probe = async (): Promise<string | undefined> => {
      const name = leaderOf(await backend.status())
      return name === not ? undefined : name
    }
    return waitFor(what, probe, { timeoutMs, signal })
  }
  const faults = createFaults(open, leader, waitFor)
  const client = publicClient(backend.client)
  return {
    client,
    get kubeconfig() {
      return open().kubeconfig()
    },
    get kubeconfigPath() {
      return open().kubeconfigPath()
    },
    faults,
    apply: async (...manifests) =>
      applyObjects({ client: publicClient(open().client), waitFor }, readManifests(manifests)),
    snapshot: async () => new Snapshot(await backend.track(readObjects(open().store())), settings),
    reset: async (source) => {
      const snapshot = await openSnapshot(source)
      requireCompatible(snapshot, settings)
      await faults.heal()
      await attached().suspendInvariants(() => resetCluster(base, snapshot))
    },
    status: async () => open().status(),
    connect: async (options) => (await attached().connect(options)).handle,
    runController: async (name, program, options) => attached().runController(name, program, options),
    invariant: async (name, check) => attached().addInvariant(name, check),
    leader,
    waitFor,
    sleep: async (durationMs) => open().sleep(durationMs),
    close,
    [Symbol.asyncDispose]: close,
  }
}

function createWait(open: () => Backend, settings: Settings): Cluster['waitFor'] {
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
      ...(await open().status()).map(describe),
      ...(settings.isolation === 'sim' ? [`seed: ${settings.seed}`] : []),
    ]
    throw new Error(lines.join('\n  '), { cause: lastError })
  }
}

function describe({ name, state, term, commitIndex }: ProcessState): string {
  return `${name}: ${state}${term === undefined ? '' : `, term ${term}, commit ${commitIndex}`}`
}

/** A partitioned leader may not know about a later term yet. */
function leaderOf(processes: readonly ProcessState[]): string | undefined {
  const latestTerm = Math.max(...processes.map(({ term = 0 }) => term))
  return processes.find(({ state, term }) => state === 'leader' && term === latestTerm)?.name
}

function changesNothing(action: ProcessAction, state: string): boolean {
  if (action === 'pause') return state === 'down' || state === 'paused'
  return action === 'kill' && state === 'down'
}

function createFaults(open: () => Backend, leader: Cluster['leader'], waitFor: Cluster['waitFor']): Faults {
  const names = async (): Promise<readonly string[]> => (await open().status()).map(({ name }) => name)
  const resolve = async (verb: string, target: string, known: readonly string[]): Promise<string> => {
    if (target === 'leader') return leader()
    if (known.includes(target)) return target
    if (isRole(target) && verb !== 'partition')
      return waitFor(`a leading ${target}`, async () => {
        const leaders = (await open().status()).filter(
          ({ name, isLeading }) => isLeading && name[0] === target[0],
        )
        return leaders.length === 1 && leaders[0]?.name
      })
    throw new Error(`cannot ${verb} ${target}: expected "leader" or one of ${known.join(', ')}`)
  }
  const act = async (action: ProcessAction, target: string): Promise<string> => {
    const before = await open().status()
    const known = before.map(({ name }) => name)
    if (isRole(target) && !known.includes(target) && (action === 'start' || action === 'resume'))
      throw new Error(
        `cannot ${action} the ${target}, which is already running: pass the name that kill or pause returned`,
      )
    const name = await resolve(action, target, known)
    await open().act(action, name)
    const state = before.find((process) => process.name === target)?.state
    if (state !== undefined && changesNothing(action, state))
      warn(`faults.${action} changed nothing, because the state of ${name} was "${state}"`)
    return name
  }
  return {
    kill: (target) => act('kill', target),
    pause: (target) => act('pause', target),
    cut: (target) => act('cut', target),
    powerOff: async (node) => void (await act('power-off', node)),
    start: async (name) => void (await act('start', name)),
    resume: async (name) => void (await act('resume', name)),
    partition: async (groups) => {
      const members = (await names()).filter((name) => /^m\d+$/.test(name))
      const sides: string[][] = []
      for (const group of groups.filter((group) => group !== 'rest'))
        sides.push(await Promise.all([group].flat().map((target) => resolve('partition', target, members))))
      const named = sides.flat()
      if (groups.includes('rest')) sides.push(members.filter((name) => !named.includes(name)))
      if (sides.length < 2 || sides.some((side) => side.length === 0) || new Set(named).size < named.length)
        throw new Error(
          `cannot partition into ${JSON.stringify(sides)}: expected two or more groups that do not overlap`,
        )
      await open().partition(sides)
    },
    stepClock: async (offsetMs) => {
      const backend = open()
      if (!Number.isSafeInteger(offsetMs))
        throw new Error(`cannot step the clock by ${offsetMs}: expected whole milliseconds`)
      if (!backend.stepClock) throw new Error("cannot step a real clock; use isolation: 'sim'")
      backend.stepClock(offsetMs)
    },
    heal: async () => {
      for (const { name, state } of await open().status()) {
        if (state === 'down') await open().act('start', name)
        if (state === 'paused') await open().act('resume', name)
      }
      await open().healLinks()
    },
  }
}
