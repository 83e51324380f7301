/** Status texts shared by the page, `skedia top` and the event history. */
import { counted, describeDuration, moment, timeOfDay } from '../../lib/trace/wording.ts'
import type {
  ApiserverCache,
  ObservedFailover,
  DisplayedFault,
  DashboardFrame,
  LeaseHolder,
  Process,
  Tone,
} from './protocol.ts'

export interface Phrase {
  readonly tone: Tone
  readonly text: string
}

/** Each tone has an icon, so that colour is never the only signal. */
export const toneSigns: Readonly<Record<Tone, string>> = { good: '✓', warn: '!', bad: '✗', plain: '·' }

/** `m1`. Members of an external etcd are named by address, so they get a number instead. */
export function shortNameOf(name: string, index: number): string {
  return name.includes(':') ? `#${index + 1}` : name
}

/** `14:03:59`, or in a simulated run `12.3 s`. */
export function clockTime(atMs: number): string {
  const isSimulated = moment(atMs).endsWith(' s')
  return isSimulated ? moment(atMs, 1) : timeOfDay(atMs)
}

export function quorumPhrase({
  leader,
  toleratesLosing,
  toleratesLosingMachines,
  problems,
}: DashboardFrame): Phrase {
  if (leader === null) return { tone: 'bad', text: 'No leader: writes are blocked' }
  const error = problems?.find(({ severity }) => severity === 'error')
  if (error) return { tone: 'bad', text: error.message }
  const spare = toleratesLosingMachines ?? toleratesLosing
  const noun = toleratesLosingMachines === undefined ? 'member' : 'machine'
  if (spare === 0) return { tone: 'warn', text: `Leader ${leader} · cannot lose a ${noun}` }
  const tone = problems?.some(({ code }) => code !== 'cpu-shortage') ? 'warn' : 'good'
  return { tone, text: `Leader ${leader} · can lose ${counted(spare, noun)}` }
}

export function verdictPhrase({ verdict, traffic }: DashboardFrame): Phrase {
  if (traffic.lost > 0) return { tone: 'bad', text: `${counted(traffic.lost, 'acknowledged write')} lost` }
  if (traffic.duplicated > 0)
    return { tone: 'bad', text: `${counted(traffic.duplicated, 'write')} applied twice` }
  if (verdict.violation !== null) return { tone: 'bad', text: 'Not linearizable' }
  if (verdict.undecided > 0)
    return { tone: 'warn', text: `No violation found · ${counted(verdict.undecided, 'operation')} undecided` }
  if (verdict.checked === 0) return { tone: 'plain', text: 'Nothing checked yet' }
  return { tone: 'good', text: `Linearizable so far · ${counted(verdict.checked, 'operation')}` }
}

/** `3 writes delayed · 0 lost`. */
export function failoverCost({ delayed, lost }: Pick<ObservedFailover, 'delayed' | 'lost'>): string {
  return `${counted(delayed, 'write')} delayed · ${lost} lost`
}

/** The state of a process, including cache freshness for a responsive apiserver. */
export function processPhrase({ name, state }: Process, caches: readonly ApiserverCache[]): Phrase {
  if (state === 'leader' || state === 'follower') return { tone: 'good', text: state }
  const cache = caches.find((one) => one.apiserver === name)
  const text = state === 'starting' ? 'not ready' : state
  if (state !== 'ready' && state !== 'starting') return { tone: state === 'paused' ? 'warn' : 'bad', text }
  const tone = state === 'ready' ? 'good' : 'warn'
  if (cache === undefined || cache.revision === null) return { tone, text }
  if (cache.staleMs > 0)
    return { tone: 'warn', text: `${text} · cache up to ${describeDuration(cache.staleMs)} stale` }
  return { tone, text: `${text} · cache current at revision ${cache.revision}` }
}

export function leaseLeftMs(lease: LeaseHolder, atMs: number): number {
  return Math.max(0, lease.renewedAtMs + lease.durationMs - atMs)
}

export function leasePhrase(lease: LeaseHolder, atMs: number): Phrase {
  const leftMs = leaseLeftMs(lease, atMs)
  if (lease.holder === null) return { tone: 'warn', text: 'no holder' }
  if (leftMs === 0) return { tone: 'bad', text: `expired, last held by ${lease.holder}` }
  const tone = leftMs > lease.durationMs / 2 ? 'good' : 'warn'
  return { tone, text: `held by ${lease.holder} · ${Math.ceil(leftMs / 1000)} s left` }
}

const faultWords = {
  killed: 'killed',
  'no-power': 'without power',
  paused: 'paused',
  isolated: 'isolated',
  'slow-disk': 'on a slow disk',
  'slow-links': 'on slow links',
  'wrong-clock': 'with clock skew',
}

/** A short text that is unique among the faults of a frame. */
export function faultLabel(fault: DisplayedFault): string {
  return fault.kind === 'link-cut'
    ? `${fault.target}–${fault.peer} cut`
    : `${fault.target} ${faultWords[fault.kind]}`
}

/** The faults of a frame, without the kills that are part of a loss of power. */
export function separateFaults({ faults }: DashboardFrame): readonly DisplayedFault[] {
  const unpowered = faults.filter((fault) => fault.kind === 'no-power').flatMap((fault) => fault.processes)
  return faults.filter(({ kind, target }) => kind !== 'killed' || !unpowered.includes(target))
}

export function hasFault(frame: DashboardFrame, kind: DisplayedFault['kind'], target: string): boolean {
  return frame.faults.some((fault) => fault.kind === kind && fault.target === target)
}
