/** The simulated machines of one run, and the life of their cluster. */
import { withStoreMember } from '../../../../cluster/state/store/admin-clients.ts'
import { openStoreOf } from '../../../../cluster/state/store/open-store.ts'
import { memberAddressesOf } from '../../../../cluster/state/store/store-members.ts'
import { clusterIdentity } from '../../../../cluster/state/pki/identities.ts'
import { createStoreClient, type StoreClient } from '../../../../store/client/index.ts'
import { SimLan } from './host/lan.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Life } from '../../../workloads/life/life.ts'
import type { LifeSite } from '../../../workloads/life/machine.ts'
import { differs, LifeViolation } from '../../../workloads/life/observer.ts'
import { SimLifeMachine } from './machine.ts'
import type { StepFault } from './step-fault.ts'

export class SimSite implements LifeSite<SimLifeMachine> {
  readonly isTimeVirtual = true
  readonly simulation: Simulation
  readonly life: Life<SimLifeMachine>
  readonly withStore: LifeSite['withStore']
  machines: readonly SimLifeMachine[] = []
  fault: StepFault | undefined
  readonly #lan: SimLan
  #addresses = 0

  /** Without `hasPods`, all components but the store are stand-ins. */
  constructor(simulation: Simulation, { hasPods }: { readonly hasPods: boolean }) {
    const { world } = simulation
    this.simulation = simulation
    this.#lan = new SimLan(world)
    this.withStore = hasPods ? undefined : (use) => this.#withStore(use)
    this.life = new Life(this, world.random.fork('life'), (line) => world.log('world', 'life', line))
  }

  newAddress(): string {
    return `192.0.2.${++this.#addresses}`
  }

  addMachine(): SimLifeMachine {
    const machine: SimLifeMachine = new SimLifeMachine(this.simulation, {
      life: this.life,
      lan: this.#lan,
      address: this.newAddress(),
      onStep: (process) => this.fault?.onStep(process, machine),
      onChange: (process) => this.fault?.onChange(process, machine),
    })
    machine.stepClock(this.machines[0]?.host.machine.clock.wallOffsetMs ?? 0)
    this.machines = [...this.machines, machine]
    return machine
  }

  /** All machines belong to one store, which has the members that they list, and they have one history. */
  async check(): Promise<void> {
    const { observer } = this.life
    const { machine, cluster } = observer
    if (observer.controlPlane.some((one) => observer.definitionOf(one)?.token !== cluster.token))
      throw new LifeViolation('one store', 'healthy machines belong to different stores')
    const listed = await withStoreMember(
      machine.platform,
      { cluster, dir: machine.dir },
      async ({ members }) => members,
    )
    const problem = differs(
      listed.map(({ name, isLearner }) => (isLearner ? `${name}?` : name)).toSorted(),
      memberAddressesOf(cluster)
        .map(({ name }) => name)
        .toSorted(),
    )
    if (problem) throw new LifeViolation('one store', `the members are not those of cluster.json: ${problem}`)
    const tls = clusterIdentity(machine.platform.files, machine.dir, 'admin-store', 'store-ca')
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), keysOnly: true }
    await observer.eventually(
      'one store',
      'the same keys from each member',
      async () => {
        const { revision } = await this.#withStore((store) => store.range({ key: all.key }))
        const lists = memberAddressesOf(cluster).map(async ({ client }) => {
          const store = createStoreClient(machine.platform, { endpoints: [client], tls })
          const { kvs } = await store.range({ ...all, revision }).finally(() => store.close())
          return kvs.map(({ key, modRevision }) => `${Buffer.from(key).toString()} ${modRevision}`).join()
        })
        return new Set(await Promise.all(lists)).size > 1 && `they differ at revision ${revision}`
      },
      10_000,
    )
  }

  async #withStore<T>(use: (store: StoreClient) => Promise<T>): Promise<T> {
    const { machine, cluster } = this.life.observer
    const store = openStoreOf(machine.platform, { cluster, dir: machine.dir })
    return use(store).finally(() => store.close())
  }
}
