/** Adds, removes and replaces members under load, with random crashes, partitions and leader changes. */
import t from 'tap'
import { pick, type Random, seededRandom } from '../../lib/platform/random.ts'
import { StoreError } from '../client/index.ts'
import type { FixtureMember } from '../cluster.fixture.ts'
import { MembershipWorld } from './membership.fixture.ts'

// Cluster simulations can be slow on a busy machine.
t.setTimeout(240_000)

class RandomRun {
  readonly #world: MembershipWorld
  readonly #random: Random
  #lastName = 3
  done = 0

  constructor(world: MembershipWorld, random: Random) {
    this.#world = world
    this.#random = random
  }

  async run(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round += 1) {
      await this.#world.cluster.world.run(1000 + this.#random.int(4000))
      await this.#injectFault()
      await this.#tryChange()
      this.#decommissionRemoved()
    }
  }

  /** Attempts a random change, which may be rejected or have an unknown outcome. */
  async #tryChange(): Promise<void> {
    try {
      await this.#change()
      this.done += 1
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
    }
  }

  async #change(): Promise<void> {
    const { cluster } = this.#world
    const members = await this.#world.list()
    const some = pick(this.#random, members)
    const voters = members.filter(({ isLearner }) => !isLearner)
    const kind = this.#random.int(4)
    if (kind === 0 && voters.length < 5) await this.#add(true)
    else if (kind === 1 && some.isLearner)
      await this.#world.change((service, respond) => service.members.promote(some.id, respond))
    else if (kind === 2 && voters.length > 3)
      await this.#world.change((service, respond) => service.members.remove(some.id, respond))
    else if (kind === 3) await this.#replace(some.id)
    await cluster.world.run(1000)
  }

  #nextName(): string {
    this.#lastName += 1
    return `m${this.#lastName}`
  }

  async #add(isLearner: boolean): Promise<void> {
    const name = this.#nextName()
    await this.#world.change((service, respond) =>
      service.members.add({ peerUrls: [`https://${name}:2380`], isLearner }, respond),
    )
    await this.#start(name)
  }

  async #replace(remove: string): Promise<void> {
    const name = this.#nextName()
    await this.#world.change((service, respond) =>
      service.members.replace({ remove, peerUrls: [`https://${name}:2380`] }, respond),
    )
    await this.#start(name)
  }

  /** A joining member needs a running peer to contact. */
  async #start(name: string): Promise<void> {
    this.#world.cluster.world.network.links.healAll()
    await this.#world.startJoining(name)
  }

  #decommissionRemoved(): void {
    for (const member of this.#world.cluster.members)
      if (member.member?.inspect.service.replica.isClosed) this.#world.decommission(member)
  }

  async #injectFault(): Promise<void> {
    const { cluster } = this.#world
    const live = cluster.members.filter((member) => !this.#world.isDecommissioned(member))
    const victim = pick(this.#random, live)
    if (!victim.member) {
      await cluster.restart(victim)
      return
    }
    const isAnyDown = live.some(({ member }) => !member)
    switch (this.#random.int(5)) {
      case 0:
        if (!isAnyDown) cluster.kill(victim)
        return
      case 1:
        if (!isAnyDown) cluster.cutPower(victim, BigInt(this.#random.int(1000)))
        return
      case 2:
        this.#cut(victim, live)
        await cluster.world.run(this.#random.int(2000))
        cluster.world.network.links.healAll()
        return
      case 3:
        await cluster.settle(victim.member.transferLeadership().catch(() => {}))
        return
      default:
        return
    }
  }

  #cut(victim: FixtureMember, others: readonly FixtureMember[]): void {
    const { links } = this.#world.cluster.world.network
    for (const { name } of others) {
      if (name === victim.name) continue
      links.cut(victim.name, name)
      if (this.#random.int(2) === 0) links.cut(name, victim.name)
    }
  }
}

void t.test('under random faults, no acknowledged write is lost and the members converge', async (t) => {
  let done = 0
  for (let seed = 0; seed < 4; seed += 1) {
    const world = new MembershipWorld({ seed: BigInt(seed), members: 3 })
    const runWithFaults = new RandomRun(world, seededRandom(BigInt(seed)).fork('storm'))
    await world.start()
    world.beginLoad()
    await runWithFaults.run(25)
    await world.healAndConverge()
    await world.endLoad(t)
    t.ok(world.agree(), `seed ${seed}: the members agree: ${world.describe()}`)
    done += runWithFaults.done
  }
  t.comment(`${done} changes`)
  t.ok(done > 10, `${done} changes were made`)
})
