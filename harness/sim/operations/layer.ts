/**
 * Cluster operations: real supervisors and store members on simulated machines. Each action is something that
 * a user does or suffers, usually with a fault at one step of the operation. The operator then follows the
 * printed advice, first while the fault lasts and then until the cluster is healthy.
 */
import type { MachineRole } from '../../../cluster/definition/cluster-file.ts'
import { entriesOf } from '../../../cluster/pki/rotation-file.ts'
import { defined } from '../../../platform/assert.ts'
import { pick, type Random } from '../../../platform/random.ts'
import { follow, type Outcome, tendOnce } from '../../operator/advice.ts'
import { type ActionScenario, actionLayer, type Player } from '../actions.ts'
import type { Layer } from '../layer.ts'
import type { Simulation } from '../simulation.ts'
import { isolate, StepFault } from './faults.ts'
import type { FaultKind } from '../../../faults/fault.ts'
import { clusterDirectory, type Host } from './host.ts'
import { SimSite } from './site.ts'

const kinds = {
  'add member': [3, 100],
  'remove member': [3, 80],
  'replace member': [3, 80],
  'add node': [1, 60],
  'remove node': [1, 60],
  'lose minority': [2, 70],
  'lose majority': [3, 70],
  'recover needlessly': [3, 70],
  restore: [3, 70],
  upgrade: [2, 70],
  'kill upgrade': [2, 60],
  'isolate upgrade': [2, 60],
  'renew certificates': [1, 60],
  'change address': [2, 60],
  rotate: [1, 60],
} as const

type Kind = keyof typeof kinds

export const operationsLayer: Layer<ActionScenario> = actionLayer({
  scope: 'operations',
  subject: 'cluster operations',
  length: 3,
  kinds,
  durationMs: 3 * 3_600_000,
  playerOf: (simulation) => new OperationsPlayer(simulation),
})

/** About how many steps each action has, so that faults reach all of them. */
const stepCounts: Partial<Record<Kind, number>> = {
  'add member': 12,
  'lose majority': 16,
  'recover needlessly': 13,
  restore: 10,
  upgrade: 40,
  'kill upgrade': 20,
  'isolate upgrade': 20,
  'change address': 2,
  rotate: 45,
}
/** Combinations that chance would reach less than once in fifty seeds. */
const faultKinds: Partial<Record<Kind, FaultKind>> = {
  'kill upgrade': 'kill',
  'isolate upgrade': 'isolate',
}
const machinesMax = 4
const dayMs = 86_400_000

class OperationsPlayer implements Player<Kind> {
  readonly #simulation: Simulation
  readonly #site: SimSite
  #spansMachines = false
  #backups = 0

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    this.#site = new SimSite(simulation)
  }

  async start(): Promise<void> {
    const random = this.#simulation.world.random.fork('topology')
    const first = this.#site.addHost()
    this.#spansMachines = random.int(3) > 0
    const members = pick(random, this.#spansMachines ? [1, 2, 3, 3, 3] : [1, 3, 3, 5])
    const flags = this.#spansMachines
      ? ['--advertise-address', first.address]
      : ['--runtime', 'fake', '--members', `${members}`]
    await this.#run(first, 'up', ...flags)
    for (let count = 1; this.#spansMachines && count < members; count += 1)
      await this.#join(random, 'control-plane')
    if (this.#spansMachines && random.int(3) === 0) await this.#join(random, 'worker')
    await this.#site.settle()
  }

  async act(kind: Kind, random: Random): Promise<void> {
    const [site, { world }] = [this.#site, this.#simulation]
    if (kind === 'restore') await this.#takeBackup(random)
    const fault = new StepFault(world, () => site.hosts, {
      random,
      steps: stepCounts[kind] ?? 7,
      kind: faultKinds[kind],
    })
    site.fault = random.int(6) > 0 ? fault : undefined
    await this.#perform(kind, random)
    for (let rounds = random.int(4); rounds > 0; rounds -= 1) {
      await this.#simulation.sleep(pick(random, [100, 6_000, 20_000]))
      await tendOnce(site)
    }
    fault.end()
    await site.settle()
  }

  async finish(): Promise<void> {
    for (const host of this.#site.hosts) host.cutPower()
    await this.#site.settle()
  }

  async #perform(kind: Kind, random: Random): Promise<unknown> {
    const site = this.#site
    const host = pick(random, site.controlPlane())
    const member = pick(random, this.#members())
    switch (kind) {
      case 'add member':
        return this.#spansMachines ? this.#join(random, 'control-plane') : this.#run(host, 'member', 'add')
      case 'add node':
        return this.#spansMachines ? this.#join(random, 'worker') : this.#run(host, 'node', 'add')
      case 'remove member':
        return this.#run(host, 'member', 'remove', member.name)
      case 'remove node':
        return this.#run(host, 'node', 'remove', `n${1 + random.int(3)}`)
      case 'replace member':
        return this.#run(host, 'member', 'replace', member.name)
      case 'lose minority':
      case 'lose majority':
        return this.#lose(random, kind === 'lose majority')
      case 'recover needlessly':
        return this.#recoverNeedlessly(random, host)
      case 'restore':
        if (site.backup === undefined) return undefined
        for (const each of random.int(2) === 0 ? site.hosts : [host]) await this.#run(each, 'down')
        return this.#run(host, 'up', '--restore', defined(site.valueOf('FILE', host.address), 'a backup'))
      case 'isolate upgrade':
        return this.#upgrade(site.controlPlane())
      case 'upgrade':
      case 'kill upgrade':
        return this.#upgrade(random.int(2) === 0 ? site.controlPlane() : [pick(random, site.enrolled())])
      case 'renew certificates': {
        const jumpMs = pick(random, [300, 400]) * dayMs
        for (const { machine } of site.hosts) machine.clock.wallOffsetMs += jumpMs
        return this.#simulation.sleep(6_000)
      }
      case 'rotate':
        return this.#rotate(host, pick(random, [[], [], ['machines'], ['ca']]))
      case 'change address':
        return this.#changeAddress(pick(random, site.hosts))
    }
  }

  /** Runs a command of the user's own, and follows the advice if it fails by a fault. */
  async #run(host: Host, ...args: readonly string[]): Promise<Outcome> {
    const outcome = await this.#site.run(host.address, args)
    if (!outcome.isOk && this.#site.fault?.isActive)
      await follow(this.#site, host.address, outcome.advice[0] ?? [])
    return outcome
  }

  #members(): readonly { readonly name: string; readonly host: Host }[] {
    return this.#site
      .controlPlane()
      .flatMap((host) =>
        (this.#site.definitionOf(host)?.processes ?? []).flatMap(({ name, kind }) =>
          kind === 'store' ? { name, host } : [],
        ),
      )
  }

  async #join(random: Random, role: MachineRole): Promise<void> {
    if (this.#site.hosts.length >= machinesMax) return
    const { printed = '' } = await this.#run(pick(random, this.#site.controlPlane()), 'token', '--role', role)
    await this.#run(this.#site.addHost(), ...printed.split(' ').slice(1))
  }

  /** The user repeats the command until it has succeeded, and no machine then has or trusts an old key. */
  async #rotate(host: Host, key: readonly string[]): Promise<void> {
    const site = this.#site
    const keysOf = (one: Host): readonly string[] => {
      const { files } = site.storageOf(one)
      const replaced =
        { ca: /^ca\./, machines: /^(store-ca|machine)\./ }[key[0] ?? ''] ?? /^(.*ca|sa|machine)\./
      const names = files.list(`${clusterDirectory}/pki`).filter((name) => replaced.test(name))
      return names.flatMap((name) => entriesOf(files.readText(`${clusterDirectory}/pki/${name}`)))
    }
    const old = new Set(site.enrolled().flatMap(keysOf))
    // A restore of an older backup would need every other machine to join again.
    site.backup = undefined
    if (!(await this.#run(host, 'rotate', ...key)).isOk) {
      site.fault?.end()
      await site.settle()
      if (
        site
          .enrolled()
          .flatMap(keysOf)
          .every((one) => old.has(one))
      )
        await this.#run(host, 'rotate', ...key)
    }
    const kept = site
      .enrolled()
      .flatMap(keysOf)
      .filter((one) => old.has(one))
    if (kept.length > 0) this.#simulation.violate('rotation', `old keys are left: ${kept.join(', ')}`)
  }

  /** Destroys machines or members' directories, and leaves the rest to the advice. */
  async #lose(random: Random, isMajority: boolean): Promise<void> {
    const site = this.#site
    const members = this.#members()
    const first = random.int(members.length)
    const count = isMajority
      ? Math.min(members.length - 1, Math.ceil(members.length / 2))
      : Number(members.length > 2)
    site.isMajorityLost = isMajority && count > 0
    for (const { name, host } of [...members, ...members].slice(first, first + count)) {
      if (this.#spansMachines && random.int(2) === 0) site.destroy(host)
      else {
        await this.#run(host, 'kill', name)
        site.storageOf(host).disk.remove(`${clusterDirectory}/data/${name}`)
      }
    }
    await this.#simulation.sleep(7_000)
    // As a configuration tool would.
    if (site.isMajorityLost && random.int(3) === 0)
      await Promise.all(site.controlPlane().map((host) => this.#run(host, 'recover')))
    await tendOnce(site)
  }

  /** The other members are only stopped or out of reach, and the user confirms the prompt all the same. */
  async #recoverNeedlessly(random: Random, host: Host): Promise<void> {
    const site = this.#site
    const others = this.#members().filter((member) => member.host !== host)
    if (this.#spansMachines && random.int(3) > 0) isolate(this.#simulation.world, host, site.hosts)
    else
      for (const { name } of this.#spansMachines ? others : this.#members().slice(1))
        await this.#run(host, 'kill', name)
    await this.#simulation.sleep(7_000)
    await site.run(host.address, ['status'])
    const recovery = this.#run(host, 'recover')
    // Another user has read the status too.
    if (random.int(2) === 0) {
      await this.#simulation.sleep(random.int(60))
      for (const { name } of this.#members()) await site.run(host.address, ['start', name])
    }
    await recovery
  }

  /** Now and then the older backup is kept, so that one is restored twice. */
  async #takeBackup(random: Random): Promise<void> {
    const site = this.#site
    if (site.backup && random.int(2) === 0) return
    const [host, path] = [pick(random, site.controlPlane()), `/backups/${++this.#backups}.tar`]
    const revision = site.ledger.highestRevision
    const isStopped = random.int(3) === 0
    // A member of one machine among several can lag behind, and the command says so.
    if (isStopped && this.#spansMachines) await this.#simulation.sleep(1_000)
    if (isStopped) await this.#run(host, 'down')
    const { isOk } = await this.#run(host, 'backup', path)
    if (!isOk) return this.#simulation.violate('backup', 'the backup of a healthy cluster failed')
    site.backup = { bytes: site.storageOf(host).files.readBytes(path), revision }
    await site.settle()
  }

  /** Without a fault, simultaneous upgrades must all succeed, and take turns. */
  async #upgrade(hosts: readonly Host[]): Promise<void> {
    const site = this.#site
    const outcomes = await Promise.all(hosts.map((host) => this.#run(host, 'upgrade')))
    if (site.fault?.isActive) return
    const turns = site.steps.filter(({ host }, at) => host !== site.steps[at - 1]?.host)
    if (turns.length !== hosts.length || outcomes.some(({ isOk }) => !isOk))
      this.#simulation.violate(
        'exclusion',
        `${hosts.length} upgrades took ${turns.length} turns, or one failed`,
      )
  }

  async #changeAddress(host: Host): Promise<void> {
    const site = this.#site
    if (!this.#spansMachines || site.definitionOf(host) === undefined) return
    host.cutPower()
    host.address = site.newAddress()
    await tendOnce(site)
  }
}
