/**
 * Begins and ends the faults of `host-fault.ts`, for a supervisor and for an in-memory cluster alike. The
 * state of the network is always derived from the whole list, so overlapping faults do not undo each other.
 */
import { type Action, type FaultAction, undoActions } from '../actions.ts'
import { FaultRefused } from '../targets.ts'
import {
  areApart,
  type Groups,
  groupWith,
  type HostFault,
  isPod,
  type Layout,
  namesIn,
  nodeOf,
  processesOf,
  severedLinks,
  sideOf,
} from './host-fault.ts'

export interface HostDriver {
  layout(): Layout
  /** Does nothing if the process is in that state already, or is down and cannot get there. */
  signal(action: 'kill' | 'start' | 'pause' | 'resume', process: string): Promise<void>
  /** Completes a fault before it begins. @throws FaultRefused */
  admit(fault: HostFault): Promise<HostFault>
  /** Makes these the only faults of the network. */
  setNetwork(faults: readonly HostFault[]): Promise<void>
  /** Freezes the containers of a fault's target. */
  freeze(fault: HostFault): Promise<void>
  /** Leaves those containers frozen that one of the `remaining` faults has frozen. */
  thaw(fault: HostFault, remaining: readonly HostFault[]): Promise<void>
  /** Ends a node's containers, and discards what it has in memory. Its processes have ended. */
  erase(fault: HostFault): Promise<void>
  /** False if it has no running container. @throws FaultRefused */
  killPod(pod: string): Promise<boolean>
}

/** What an action was applied to, which for `start m2` can be its machine. */
export interface HostChange {
  readonly name: string
  readonly changed: boolean
}

type Recovery = Exclude<Action, FaultAction>

const endedBy: Readonly<Record<Recovery, readonly HostFault['kind'][]>> = {
  start: ['power-off', 'pause'],
  resume: ['pause'],
  reconnect: ['cut'],
  heal: ['power-off', 'pause', 'cut', 'partition'],
}
const faultsMax = 256

export class HostFaults {
  readonly #driver: HostDriver
  #active: readonly HostFault[] = []
  #queue: Promise<unknown> = Promise.resolve()
  #lastPartition = 0

  constructor(driver: HostDriver) {
    this.#driver = driver
  }

  list(): readonly HostFault[] {
    return this.#active
  }

  /** The faults of the machine or node that a process is on. */
  over(process: string): readonly HostFault[] {
    return this.#active.filter(({ target }) => processesOf(this.#driver.layout(), target).includes(process))
  }

  /**
   * Undefined if the action concerns just one process, to which the caller applies it. @throws FaultRefused
   */
  async act(action: Action, given: string): Promise<HostChange | undefined> {
    const name = hostTargetOf(this.#driver.layout(), action, given)
    if (action === 'start' || action === 'resume' || action === 'heal' || action === 'reconnect')
      return this.#recover(action, given)
    if (name === undefined) return undefined
    const change = () =>
      action === 'kill' ? this.#driver.killPod(name) : this.#begin({ kind: action, target: name })
    return { name, changed: await this.#inTurn(change) }
  }

  /** @returns the name with which `heal` ends it @throws FaultRefused */
  async partition(groups: Groups): Promise<string> {
    requireSeparation(this.#driver.layout(), groups)
    this.#lastPartition += 1
    const target = `partition/${this.#lastPartition}`
    await this.#inTurn(() => this.#begin({ kind: 'partition', target, groups }))
    return target
  }

  /** Undoes the selected faults. @returns them */
  end(isSelected: (fault: HostFault) => boolean): Promise<readonly HostFault[]> {
    return this.#inTurn(async () => {
      const ended = this.#active.filter(isSelected)
      for (const fault of ended) await this.#end(fault)
      return ended
    })
  }

  /** Replaces the list and the state of the network, and touches no process. */
  revise(change: (active: readonly HostFault[]) => readonly HostFault[]): Promise<void> {
    return this.#inTurn(() => {
      this.#active = change(this.#active)
      const numbers = this.#active.map(({ target, groups }) => (groups ? Number(target.split('/')[1]) : 0))
      this.#lastPartition = Math.max(this.#lastPartition, ...numbers)
      return this.#driver.setNetwork(this.#active)
    })
  }

  /** A process cannot recover without its machine. */
  async #recover(action: Recovery, given: string): Promise<HostChange | undefined> {
    const layout = this.#driver.layout()
    const isNamed = (name: string) =>
      name === given ||
      processesOf(layout, name).includes(nodeOf(given) ?? given) ||
      processesOf(layout, given).includes(name)
    const isSelected = (fault: HostFault) =>
      endedBy[action].includes(fault.kind) && [fault.target, ...namesIn(fault)].some(isNamed)
    const [first] = this.#active.some(isSelected) ? await this.end(isSelected) : []
    if (first) return { name: first.groups ? given : first.target, changed: true }
    return /^(pod|node|partition)\//.test(given) ? { name: given, changed: false } : undefined
  }

  async #begin(request: HostFault): Promise<boolean> {
    const { kind, target } = request
    const driver = this.#driver
    if (this.#active.some((one) => one.kind === kind && one.target === target)) return false
    if (this.#active.length >= faultsMax)
      throw new FaultRefused('E_USAGE', `cannot ${kind} ${target}`, `${faultsMax} faults are active`)
    const sameNode = this.over(nodeOf(target) ?? '')
    if (kind === 'pause' && sameNode.some((one) => one.kind === 'power-off'))
      throw new FaultRefused('E_NOT_RUNNING', `cannot pause ${target}`, 'it has no power')
    const fault = await driver.admit(request)
    this.#active = [...this.#active, fault]
    try {
      // Processes that are about to lose power must not see the network go, or each other.
      if (kind === 'pause' || kind === 'power-off') await this.#signal('pause', fault)
      await driver.setNetwork(this.#active)
      if (kind === 'pause') await driver.freeze(fault)
      if (kind !== 'power-off') return true
      await this.#signal('kill', fault)
      await driver.erase(fault)
      const ended = [target, `node/${target}`]
      this.#active = this.#active.filter((one) => one.kind !== 'pause' || !ended.includes(one.target))
      return true
    } catch (error) {
      await this.#end(fault)
      throw error
    }
  }

  /** If the network cannot be restored, the fault stays listed, so that it can be ended again. */
  async #end(fault: HostFault): Promise<void> {
    const remaining = this.#active.filter((one) => one !== fault)
    if (fault.kind === 'pause') await this.#driver.thaw(fault, remaining)
    await this.#driver.setNetwork(remaining)
    this.#active = remaining
    if (fault.kind === 'pause') await this.#signal('resume', fault)
    if (fault.kind === 'power-off') await this.#signal('start', fault)
  }

  /** The faults of `n2` and of `node/n2` overlap, and a process runs again only after both. */
  async #signal(action: Parameters<HostDriver['signal']>[0], { target }: HostFault): Promise<void> {
    const isHeld = (name: string) =>
      this.over(name).some(
        ({ kind }) =>
          (action === 'start' && kind === 'power-off') || (action === 'resume' && kind === 'pause'),
      )
    const processes = processesOf(this.#driver.layout(), target).filter((name) => !isHeld(name))
    await Promise.all(processes.map((name) => this.#driver.signal(action, name)))
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work)
    this.#queue = result.catch(() => {}) // its caller gets the error
    return result
  }
}

export function undoActionOf({ kind }: HostFault): Action {
  return undoActions[kind === 'partition' ? 'cut' : kind]
}

/** The machine, node or pod that an action hits. Undefined if it hits one process. @throws FaultRefused */
export function hostTargetOf(layout: Layout, action: Action, name: string): string | undefined {
  const refusal = (code: FaultRefused['code'], found: string) =>
    new FaultRefused(code, `cannot ${action.replace('-', ' ')} ${name}`, found)
  const machine = layout.machines.find(({ processes }) => processes.includes(name))?.name
  const isNode = layout.processes.includes(nodeOf(name) ?? '')
  if (name.startsWith('node/')) {
    if (!isNode) throw refusal('E_NO_PROCESS', `the nodes are ${layout.processes.filter(nodeOf).join(', ')}`)
    if (action === 'kill') throw refusal('E_USAGE', `power it off, or kill its kubelet, ${nodeOf(name)}`)
    return name
  }
  if (action !== 'power-off') return isPod(name) || (machine === name && action !== 'kill') ? name : undefined
  if (machine === undefined && !isNode)
    throw refusal('E_USAGE', 'only a node (n1, n2, …) or a process of a local machine can lose power')
  return machine ?? name
}

/** @throws FaultRefused unless the partition would cut something */
function requireSeparation(layout: Layout, groups: Groups): void {
  const refusal = (found: string) =>
    new FaultRefused('E_USAGE', `cannot partition into ${JSON.stringify(groups)}`, found)
  const names = groups.flat()
  const known = [...layout.processes.filter((name) => /^[macsn]\d/.test(name)), 'api', 'rest']
  const unknown = names.find((name) => !isPod(name) && !known.includes(nodeOf(name) ?? name))
  if (unknown !== undefined) throw refusal(`${unknown} is not a pod or one of ${known.join(', ')}`)
  if (groups.length < 2 || groups.some((group) => group.length === 0) || new Set(names).size < names.length)
    throw refusal('expected two or more groups that do not overlap')
  const fault: HostFault = { kind: 'partition', target: '', groups }
  const sidesOf = (pattern: RegExp) =>
    layout.processes.filter((name) => pattern.test(name)).map((name) => sideOf(layout, fault, name))
  const pods = names.some(isPod) ? [...names.filter(isPod), 'rest'].map((name) => groupWith(fault, name)) : []
  const ends = [...pods, ...sidesOf(/^n\d/)]
  const peers = [...ends, ...sidesOf(/^a\d/)]
  const cutsPods = ends.some((side) => peers.some((other) => areApart(side, other)))
  if (!cutsPods && severedLinks(layout, [fault]).length === 0)
    throw refusal('expected two or more groups that have links with each other')
}

/** Such a pod has no process and no network. */
export function refuseSimulatedPods(fault: HostFault): void {
  const pod = namesIn(fault).find(isPod)
  if (pod === undefined) return
  const found = 'pods are simulated in this cluster, so they can only be killed; this needs the runc runtime'
  throw new FaultRefused('E_USAGE', `cannot ${fault.kind} ${pod}`, found)
}
