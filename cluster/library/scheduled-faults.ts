/** Runs a schedule of faults on a cluster of any isolation. */
import { hitsWholeTarget } from '../../lib/faults/active/active-fault.ts'
import { parseTarget, processKindOf, widened } from '../../lib/faults/active/fault-target.ts'
import { needsRealPods } from '../../lib/faults/active/pods.ts'
import {
  choiceParameter,
  completed,
  type Fault,
  fieldsOfKind,
  faultFlawOf,
  type Injection,
  isAppliedBy,
  wholeNumber,
  type WrittenSchedule,
} from '../../lib/faults/fault.ts'
import { missesOf } from '../../lib/faults/misses.ts'
import { Nemesis } from '../../lib/faults/nemesis.ts'
import { type InjectionTarget, UnsupportedFault } from '../../lib/faults/target.ts'
import { warn, warnOfUnknownOptions } from '../../lib/platform/node/warnings.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { ClusterBackend } from './backend.ts'
import type { LibrarySettings } from './settings.ts'

interface RunOptions {
  readonly resolve: InjectionTarget['resolve']
  readonly closed: AbortSignal
  readonly settings: LibrarySettings
  readonly onInjection: ((injection: Injection) => void) | undefined
}

const time = wholeNumber(0, 2 ** 31 - 1, [])

/**
 * Runs a schedule of faults. If one fault fails, all others are ended.
 * @throws RangeError before any fault begins, if the schedule has an invalid fault
 */
export async function runFaultSchedule(
  backend: ClusterBackend,
  written: WrittenSchedule,
  { resolve, closed, settings, onInjection }: RunOptions,
): Promise<readonly Injection[]> {
  if (!Array.isArray(written)) throw new RangeError('faults.run expects a list of faults')
  const schedule = completed(written)
  const processes = (await backend.status()).map(({ name }) => name)
  for (const fault of schedule) requireRunnableFault(settings, fault, processes)
  const failed = new AbortController()
  const fail = (error: unknown) => failed.abort(error)
  const report = async (one: Injection) => one.targets.length > 0 && onInjection?.({ ...one })
  return withAnySignal([closed, failed.signal], async (signal) => {
    const nemesis = new Nemesis({
      clock: backend.platform.clock,
      target: { resolve, inject: backend.inject },
      signal,
      onChange: (_, injection) => {
        void report(injection).catch(fail)
      },
    })
    const dueAt = (atMs: number) => schedule.filter((fault) => fault.atMs === atMs)
    const times = [...new Set(schedule.map(({ atMs }) => atMs))]
    await backend.track(Promise.all(times.map((atMs) => nemesis.runTogether(atMs, dueAt(atMs)).catch(fail))))
    signal.throwIfAborted()
    for (const { message } of missesOf(schedule, nemesis.injections)) warn(`faults.run: ${message}`)
    return nemesis.injections
  })
}

/** @throws RangeError, UnsupportedFault */
export function requireRunnableFault(
  { isolation, runtime }: LibrarySettings,
  fault: Fault,
  processes: readonly string[],
): void {
  const refusal = (reason: string) => new RangeError(`cannot run ${JSON.stringify(fault)}: ${reason}`)
  if (fault?.when) throw refusal('only simulate() has triggers; faults({ targets }) generates none')
  // A user's controller can have any name.
  const isProcess = processes.includes(fault?.target)
  const flaw = faultFlawOf(fault, {
    atMs: time,
    durationMs: time,
    ...(isProcess && { target: choiceParameter(processes) }),
  })
  if (flaw) throw refusal(flaw)
  const fields = ['kind', ...Object.keys(fieldsOfKind(fault.kind)), 'target', 'atMs', 'durationMs']
  warnOfUnknownOptions<Record<string, unknown>>(`the fault ${fault.kind}`, fault, fields)
  if (processKindOf(fault.target) && !isProcess) throw refusal(`the processes are ${processes.join(', ')}`)
  const { kind } = fault
  const target = widened(parseTarget(fault.target))
  if (kind === 'partition' && fault.size > 1 && target.kind === 'pod')
    throw refusal('pods have no order; name the group with the kind split')
  if (kind === 'split' || kind === 'partition') return
  if (hitsWholeTarget(fault)) {
    if (runtime !== 'runc' && needsRealPods(kind))
      throw new UnsupportedFault("a cluster without runtime: 'runc'", fault)
  } else if (isolation !== 'process' || !isAppliedBy('fault-port', fault) || target.kind !== 'process') {
    throw new UnsupportedFault('this cluster', fault)
  }
}
