/** Runs a schedule of faults on a cluster of any isolation. */
import { fieldOf } from '../api/meta/json.ts'
import { actionOf, type FaultAction, undoActions } from '../faults/actions.ts'
import {
  type Fault,
  faultKinds,
  type Injection,
  type Parameter,
  processOrRole,
  type Schedule,
  type UntimedFault,
  wholeNumber,
} from '../faults/fault.ts'
import { isPod, nodeOf } from '../faults/hosts/host-fault.ts'
import { impairmentKinds } from '../faults/impairments/impairment.ts'
import { missesOf } from '../faults/misses.ts'
import { Nemesis } from '../faults/nemesis.ts'
import { type Target, type Undo, UnsupportedFault } from '../faults/target.ts'
import { warn, warnOfUnknownOptions } from '../platform/node/warnings.ts'
import { withAnySignal } from '../platform/signals.ts'
import type { Backend } from './backend.ts'

const time = wholeNumber(0, 2 ** 31 - 1, [])
/** Only the test's own clients can see an effect on its application. */
const evidence = 'applied'

/** The first fault that fails ends the others. @throws RangeError before any fault, if one is invalid */
export async function runSchedule(
  backend: Backend,
  schedule: Schedule,
  { resolve, closed }: { readonly resolve: Target['resolve']; readonly closed: AbortSignal },
): Promise<readonly Injection[]> {
  if (!Array.isArray(schedule)) throw new RangeError('faults.run expects a list of faults')
  const processes = (await backend.status()).map(({ name }) => name)
  for (const fault of schedule) requireRunnable(backend, fault, processes)
  const failed = new AbortController()
  const onError = (error: unknown) => failed.abort(error)
  const target = new BackendTarget(backend, resolve, processes)
  return withAnySignal([closed, failed.signal], async (signal) => {
    const nemesis = new Nemesis({ clock: backend.platform.clock, target, signal, onError })
    // On a slow machine a fault begins late, and must still get its whole duration.
    const pace = { untilRecovered: async () => {} }
    await backend.track(Promise.all(schedule.map((fault) => nemesis.run([fault], pace))))
    signal.throwIfAborted()
    for (const { message } of missesOf(schedule, nemesis.injections)) warn(`faults.run: ${message}`)
    return nemesis.injections
  })
}

function requireRunnable(backend: Backend, fault: Fault, processes: readonly string[]): void {
  const refusal = (reason: string) => new RangeError(`cannot run ${JSON.stringify(fault)}: ${reason}`)
  if (!Object.hasOwn(faultKinds, fault?.kind)) throw refusal('there is no such kind of fault')
  if (fault.when) throw refusal('only simulate() has triggers; faults({ targets }) generates none')
  const fields = { ...faultKinds[fault.kind], target: processOrRole, atMs: time, durationMs: time }
  for (const [name, { accepts, expected }] of Object.entries<Parameter<unknown>>(fields))
    if (!accepts(fieldOf(fault, name)) && !(name === 'target' && processes.includes(fault.target)))
      throw refusal(`${name} must be ${expected}`)
  warnOfUnknownOptions<Record<string, unknown>>(`the fault ${fault.kind}`, fault, [
    'kind',
    ...Object.keys(fields),
  ])
  if (/^\w\d+$/.test(fault.target) && !processes.includes(fault.target))
    throw refusal(`the processes are ${processes.join(', ')}`)
  if (fault.kind === 'partition' && fault.size > 1 && isPod(fault.target))
    throw refusal('pods have no order; name the group with the kind split')
  if (actionOf(fault) || fault.kind === 'split' || fault.kind === 'partition') return
  const isImpairment = fault.kind in impairmentKinds || ['isolate', 'bridge', 'ring'].includes(fault.kind)
  if (!backend.impair || !isImpairment || isPod(fault.target) || nodeOf(fault.target))
    throw new UnsupportedFault('this cluster', fault)
}

class BackendTarget implements Target {
  readonly resolve: Target['resolve']
  readonly #backend: Backend
  readonly #processes: readonly string[]
  /** By action and name, the number of overlapping faults. The last of them undoes the action. */
  readonly #holders = new Map<string, number>()

  constructor(backend: Backend, resolve: Target['resolve'], processes: readonly string[]) {
    this.resolve = resolve
    this.#backend = backend
    this.#processes = processes
  }

  async inject(fault: UntimedFault): Promise<Undo | undefined> {
    const action = actionOf(fault)
    if (action) return this.#act(action, fault.target).catch(unlessDown)
    if (fault.kind === 'split') return this.#partition([fault.target, ...fault.with], fault.from)
    if (fault.kind !== 'partition') return this.#backend.impair?.(fault)
    const { target, size } = fault
    const own = nodeOf(target) ?? target
    const alike = this.#processes.filter((name) => /^\w\d+$/.test(name) && name[0] === own[0])
    const next = [...alike, ...alike].slice(alike.indexOf(own) + 1).slice(0, size - 1)
    return this.#partition([target, ...next.map((name) => target.replace(own, name))], ['rest'])
  }

  async #act(action: FaultAction, target: string): Promise<Undo | undefined> {
    const { name, changed } = await this.#backend.act(action, target)
    if (action === 'kill' && isPod(name)) return changed ? async () => evidence : undefined
    const key = `${action} ${name}`
    const count = () => this.#holders.get(key) ?? 0
    if (!changed && count() === 0) return undefined
    this.#holders.set(key, count() + 1)
    return async () => {
      this.#holders.set(key, count() - 1)
      if (count() === 0)
        await this.#backend.act(action === 'cut' ? 'reconnect' : undoActions[action], name).catch(unlessDown)
      return evidence
    }
  }

  async #partition(...given: readonly (readonly string[])[]): Promise<Undo | undefined> {
    const resolveAll = async (group: readonly string[]) => [
      ...new Set((await Promise.all(group.map(this.resolve))).flat()),
    ]
    const groups = await Promise.all(given.map(resolveAll))
    if (groups.some((group) => group.length === 0)) return undefined
    const name = await this.#backend.partition(groups).catch(unlessDown)
    return name === undefined ? undefined : () => this.#backend.act('heal', name).then(() => evidence)
  }
}

/** Another fault may have taken the target down. */
function unlessDown(error: unknown): undefined {
  if (error instanceof Error && 'code' in error && error.code === 'E_NOT_RUNNING') return undefined
  throw error
}
