/** Checks "can lose N" by freezing each set of N members, and each set of N machines, in turn. */
import { jobs } from '../../../lib/api/batch/job.ts'
import { machinesOf } from '../../../cluster/definition/machines.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import type { LifeLedger } from './ledger.ts'
import type { LifeObserver } from './observer.ts'
import { jobOutside } from './workload.ts'

const oracle = 'status is true'
/** The deadline of a failover. It allows for many elections, even on a busy machine. */
export const failoverMaxMs = 30_000
const neededKinds = { a: 'apiserver', c: 'controller-manager', s: 'scheduler', n: 'kubelet' }

/** @throws LifeViolation */
export async function checkTolerance(
  observer: LifeObserver,
  ledger: LifeLedger,
  status: ClusterStatus,
): Promise<void> {
  const { toleratesLosing, toleratesLosingMachines = 0 } = status
  const without = async (lost: readonly string[], claim: string, check?: () => Promise<void>) => {
    const frozen = runningOf(observer).filter((name) => lost.includes(name))
    const signal = (which: 'SIGSTOP' | 'SIGCONT') =>
      Promise.all(observer.site.machines.flatMap((one) => frozen.map((name) => one.signal(name, which))))
    await signal('SIGSTOP')
    const write = async () => !(await ledger.write()) && `status says that it can lose ${claim}`
    await observer.eventually(oracle, `a write without ${lost.join(', ')}`, write, failoverMaxMs)
    await check?.()
    await signal('SIGCONT')
  }
  const machines = machinesOf(observer.cluster).filter(({ role }) => role === 'control-plane')
  // The Job must also avoid failed nodes. The scheduler uses a failed node until the node is NotReady, and a
  // pod on it is evicted only after five minutes.
  const unready = status.processes.filter(({ kind, ready }) => kind === 'kubelet' && !ready)
  for (const lost of subsetsOf(machines, toleratesLosingMachines)) {
    sometimes('life: a machine that may be lost is frozen')
    const names = lost.flatMap(({ processes }) => processes)
    await without(names, `${lost.length} of its machines`, () =>
      checkWork(
        observer,
        [...lost, ...unready].map(({ name }) => name),
      ),
    )
  }
  // Each machine has a member, so freezing the machines has already tested the loss of that many members.
  if (toleratesLosingMachines >= toleratesLosing) return
  const members = runningOf(observer).filter((name) => status.members.some((row) => row.name === name))
  for (const lost of subsetsOf(members, toleratesLosing)) await without(lost, `${lost.length} of its members`)
}

/** Checks that a Job finishes. With stand-ins, checks only that one component of each kind runs. */
async function checkWork(observer: LifeObserver, nodes: readonly string[]): Promise<void> {
  const job = jobOutside(`without-${Math.round(observer.machine.platform.clock.monotonicMs())}`, nodes)
  await observer.eventually(oracle, `work without ${nodes.join(' and ')}`, async () => {
    const running = runningOf(observer)
    for (const [letter, kind] of Object.entries(neededKinds))
      if (!running.some((name) => name.replace(/\d+$/, '') === letter)) return `no ${kind} is left`
    if (observer.site.withStore) return undefined
    await observer.create(jobs, job)
    const { status } = await observer.all(jobs).get(job.metadata?.name ?? '')
    return !status.succeeded && `a Job has not finished: ${JSON.stringify(status)}`
  })
}

function runningOf({ site }: LifeObserver): readonly string[] {
  return site.machines
    .flatMap((one) => one.processes())
    .filter(({ isPaused }) => !isPaused)
    .map(({ name }) => name)
}

/** All subsets of this size, or none for a size of 0. */
function subsetsOf<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  if (size <= 1) return size === 1 ? items.map((item) => [item]) : []
  return items.flatMap((item, at) => subsetsOf(items.slice(at + 1), size - 1).map((rest) => [item, ...rest]))
}
