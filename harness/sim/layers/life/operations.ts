/**
 * The event `operation`: an administrative task or a loss, such as an upgrade or a lost machine, usually with
 * a fault at one of its steps. While the fault is active, the operator, a simulated administrator, follows
 * the printed advice for a while.
 */
import type { MachineRole } from '../../../../cluster/definition/cluster-file.ts'
import { bundleEntriesOf } from '../../../../cluster/state/pki/rotation-file.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { pick, type Random, seededRandom } from '../../../../lib/platform/random.ts'
import { followAdvice, type CommandReply, tendOnce } from '../../../workloads/life/advice.ts'
import type { FaultEffect, FaultKind } from '../../../../lib/faults/fault.ts'
import type { LifeObserver } from '../../../workloads/life/observer.ts'
import type { LifeOperator } from '../../../workloads/life/operator.ts'
import type { SimLifeMachine } from './machine.ts'
import type { SimSite } from './site.ts'
import { StepFault } from './step-fault.ts'

type Kind = FaultEffect<'operation'>['name']

/** About how many steps each operation has, so that faults reach all of them. */
const stepCounts: Partial<Record<Kind, number>> = {
  'add member': 12,
  'lose majority': 16,
  'recover needlessly': 13,
  restore: 10,
  'restore twice': 10,
  // Only the steps before the recovery commits.
  'kill recovery': 7,
  upgrade: 40,
  'kill upgrade': 20,
  'isolate upgrade': 20,
  'change address': 2,
  rotate: 45,
}
/**
 * These operations always get the same kind of fault. A random choice would produce the combination less than
 * once in fifty seeds.
 */
const faultKinds: Partial<Record<Kind, FaultKind>> = {
  'kill recovery': 'kill',
  'kill upgrade': 'kill',
  'isolate upgrade': 'isolate',
}
const machinesMax = 4
const dayMs = 86_400_000

export class Operations {
  readonly #site: SimSite
  readonly #observer: LifeObserver<SimLifeMachine>
  readonly #operator: LifeOperator
  #spansMachines = false
  #backups = 0

  constructor(site: SimSite) {
    this.#site = site
    this.#observer = site.life.observer
    this.#operator = site.life.operator
  }

  async createCluster(): Promise<void> {
    const random = this.#site.simulation.world.random.fork('topology')
    const first = this.#site.addMachine()
    this.#spansMachines = random.int(3) > 0
    const members = pick(random, this.#spansMachines ? [1, 2, 3, 3, 3] : [1, 3, 3, 5])
    const flags = this.#spansMachines
      ? ['--advertise-address', first.address]
      : ['--runtime', 'fake', '--members', `${members}`]
    await this.#run(first, 'up', ...flags)
    for (let count = 1; this.#spansMachines && count < members; count += 1)
      await this.#join(random, 'control-plane')
    if (this.#spansMachines && random.int(3) === 0) await this.#join(random, 'worker')
    await this.#site.life.settle()
  }

  async perform({ name: kind, seed }: FaultEffect<'operation'>): Promise<void> {
    const site = this.#site
    const random = seededRandom(BigInt(seed))
    if (kind === 'restore' || kind === 'restore twice') await this.#takeBackup(random)
    if (kind === 'restore twice') {
      await this.#perform('restore', random)
      await site.life.settle()
    }
    site.fault = new StepFault(site.life, random, stepCounts[kind] ?? 7, faultKinds[kind])
    await this.#perform(kind, random)
    for (let rounds = random.int(4); rounds > 0; rounds -= 1) {
      await this.#observer.sleep(pick(random, [100, 6_000, 20_000]))
      await tendOnce(this.#operator)
    }
    site.fault = undefined
  }

  async #perform(kind: Kind, random: Random): Promise<unknown> {
    const site = this.#site
    const machine = pick(random, this.#observer.controlPlane)
    const member = pick(random, this.#members())
    switch (kind) {
      case 'add member':
        return this.#spansMachines ? this.#join(random, 'control-plane') : this.#run(machine, 'member', 'add')
      case 'add node':
        return this.#spansMachines ? this.#join(random, 'worker') : this.#run(machine, 'node', 'add')
      case 'remove member':
        return this.#run(machine, 'member', 'remove', member.name)
      case 'remove node':
        return this.#run(machine, 'node', 'remove', `n${1 + random.int(3)}`)
      case 'replace member':
        return this.#run(machine, 'member', 'replace', member.name)
      case 'lose minority':
      case 'lose majority':
        return this.#lose(random, kind === 'lose majority')
      case 'recover needlessly':
      case 'kill recovery':
        return this.#recoverNeedlessly(random, machine)
      case 'restore':
      case 'restore twice':
        if (this.#operator.backup === undefined) return undefined
        for (const each of random.int(2) === 0 ? site.machines : [machine]) await this.#run(each, 'down')
        return this.#run(
          machine,
          'up',
          '--restore',
          defined(this.#operator.valueOf('FILE', machine.address), 'a backup'),
        )
      case 'isolate upgrade':
        return this.#upgrade(this.#observer.controlPlane)
      case 'upgrade':
      case 'kill upgrade':
        return this.#upgrade(
          random.int(2) === 0 ? this.#observer.controlPlane : [pick(random, this.#observer.enrolled)],
        )
      case 'renew certificates': {
        const jumpMs = pick(random, [300, 400]) * dayMs
        for (const each of site.machines) each.stepClock(jumpMs)
        return this.#observer.sleep(6_000)
      }
      case 'rotate':
        return this.#rotate(machine, pick(random, [[], [], ['machines'], ['ca']]))
      case 'change address':
        return this.#changeAddress(pick(random, site.machines))
    }
  }

  /**
   * Runs a command that the user chose. If the command fails during a fault, follows the advice that it
   * printed.
   */
  async #run(machine: SimLifeMachine, ...args: readonly string[]): Promise<CommandReply> {
    const outcome = await this.#operator.run(machine.address, args)
    if (!outcome.isOk && this.#site.fault?.isActive)
      await followAdvice(this.#operator, machine.address, outcome.advice[0] ?? [])
    return outcome
  }

  #members(): readonly { readonly name: string; readonly machine: SimLifeMachine }[] {
    return this.#observer.controlPlane.flatMap((machine) =>
      (this.#observer.definitionOf(machine)?.processes ?? [])
        .filter(({ kind }) => kind === 'store')
        .map(({ name }) => ({ name, machine })),
    )
  }

  async #join(random: Random, role: MachineRole): Promise<void> {
    if (this.#site.machines.length >= machinesMax) return
    const { printed = '' } = await this.#run(
      pick(random, this.#observer.controlPlane),
      'token',
      '--role',
      role,
    )
    await this.#run(this.#site.addMachine(), ...printed.split(' ').slice(1))
  }

  /**
   * Rotates keys, and repeats the command if it fails. Afterwards, no machine may have or trust an old key.
   */
  async #rotate(machine: SimLifeMachine, key: readonly string[]): Promise<void> {
    const site = this.#site
    const keysOf = (one: SimLifeMachine): readonly string[] => {
      const { files } = one.platform
      const replaced =
        { ca: /^ca\./, machines: /^(store-ca|machine)\./ }[key[0] ?? ''] ?? /^(.*ca|sa|machine)\./
      const names = files.list(`${one.dir}/pki`).filter((name) => replaced.test(name))
      return names.flatMap((name) => bundleEntriesOf(files.readText(`${one.dir}/pki/${name}`)))
    }
    const present = () => this.#observer.enrolled.flatMap(keysOf)
    const old = new Set(present())
    // Forget the backup. After a restore of a backup from before the rotation, every other machine would have
    // to join again.
    this.#operator.backup = undefined
    if (!(await this.#run(machine, 'rotate', ...key)).isOk) {
      site.fault = undefined
      await site.life.settle()
      if (present().every((one) => old.has(one))) await this.#run(machine, 'rotate', ...key)
    }
    const kept = present().filter((one) => old.has(one))
    if (kept.length > 0) site.simulation.violate('rotation', `old keys are left: ${kept.join(', ')}`)
  }

  /**
   * Destroys machines or members' directories. The operator must then recover by following the printed
   * advice.
   */
  async #lose(random: Random, isMajority: boolean): Promise<void> {
    const site = this.#site
    const members = this.#members()
    const first = random.int(members.length)
    const count = isMajority
      ? Math.min(members.length - 1, Math.ceil(members.length / 2))
      : Number(members.length > 2)
    this.#operator.isMajorityLost = isMajority && count > 0
    for (const { name, machine } of [...members, ...members].slice(first, first + count)) {
      if (this.#spansMachines && random.int(2) === 0) {
        machine.host.cutPower()
        this.#operator.destroyed.push(machine.address)
        site.machines = site.machines.filter((other) => other !== machine)
      } else {
        await this.#run(machine, 'kill', name)
        await machine.remove(`${machine.dir}/data/${name}`)
      }
    }
    await this.#observer.sleep(7_000)
    // Sometimes run `recover` on all machines at once, as a configuration tool would.
    if (this.#operator.isMajorityLost && random.int(3) === 0)
      await Promise.all(this.#observer.controlPlane.map((machine) => this.#run(machine, 'recover')))
    await tendOnce(this.#operator)
  }

  /** Runs `recover` although the other members are only stopped or out of reach, and confirms the prompt. */
  async #recoverNeedlessly(random: Random, machine: SimLifeMachine): Promise<void> {
    const others = this.#members().filter((member) => member.machine !== machine)
    if (this.#spansMachines && random.int(3) > 0)
      await this.#operator.suffer(machine, { kind: 'isolate', direction: 'both', target: 'machine' })
    else
      for (const { name } of this.#spansMachines ? others : this.#members().slice(1))
        await this.#run(machine, 'kill', name)
    await this.#observer.sleep(7_000)
    await this.#operator.run(machine.address, ['status'])
    const recovery = this.#run(machine, 'recover')
    // Sometimes another user, who has also read the status, starts the members during the recovery.
    if (random.int(2) === 0) {
      await this.#observer.sleep(random.int(60))
      for (const { name } of this.#members()) await this.#operator.run(machine.address, ['start', name])
    }
    await recovery
  }

  /** Takes a backup, or now and then keeps the older one, so that the same backup is restored twice. */
  async #takeBackup(random: Random): Promise<void> {
    const site = this.#site
    if (this.#operator.backup && random.int(2) === 0) return
    const machine = pick(random, this.#observer.controlPlane)
    const path = `/backups/${++this.#backups}.tar`
    const revision = site.life.ledger.highestRevision
    const isStopped = random.int(3) === 0
    // Let the members catch up first. One machine among several can lag behind, as the command itself says.
    if (isStopped && this.#spansMachines) await this.#observer.sleep(1_000)
    if (isStopped) await this.#run(machine, 'down')
    const { isOk } = await this.#run(machine, 'backup', path)
    if (!isOk) return site.simulation.violate('backup', 'the backup of a healthy cluster failed')
    this.#operator.backup = { bytes: machine.platform.files.readBytes(path), revision }
    await site.life.settle()
  }

  /** Simultaneous upgrades must take turns until a fault begins. Without a fault, they must all succeed. */
  async #upgrade(machines: readonly SimLifeMachine[]): Promise<void> {
    const site = this.#site
    const outcomes = await Promise.all(machines.map((machine) => this.#run(machine, 'upgrade')))
    const turns = site.fault?.steps.filter((machine, at, all) => machine !== all[at - 1]) ?? []
    const isComplete = turns.length === machines.length && outcomes.every(({ isOk }) => isOk)
    if (new Set(turns).size < turns.length || !(isComplete || site.fault?.isActive))
      site.simulation.violate(
        'exclusion',
        `${machines.length} upgrades took ${turns.length} turns, or one failed`,
      )
  }

  async #changeAddress(machine: SimLifeMachine): Promise<void> {
    const site = this.#site
    if (!this.#spansMachines || this.#observer.definitionOf(machine) === undefined) return
    await machine.reboot({ losesUnsynced: true })
    machine.host.address = site.newAddress()
    await tendOnce(this.#operator)
  }
}
