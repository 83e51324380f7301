/**
 * All behaviours of the real Raft core within a small scope, with each step validated against the model. A
 * sent message can arrive at any time, any number of times, or never.
 *
 * A core cannot be copied, so a member's state is stored as the inputs that produce it. Members have far
 * fewer states than clusters, so each transition of a member is computed once and cached.
 */
import { messageOf } from '../../platform/assert.ts'
import { type MemberId, toMemberId } from '../../raft/types.ts'
import { CoreMember, type Input } from './core-member.ts'
import type { Space } from './explore.ts'
import { initialState, keyOf, type State } from './raft-model.ts'
import { follow, type Observation } from './trace.ts'

/** The counts apply to the whole cluster. Each successful election also adds an entry. */
interface CoreScope {
  readonly members: number
  readonly timeouts: number
  readonly proposals: number
  readonly crashes: number
  /** If false, a sync is a separate step, and a crash loses unsynced writes. */
  readonly syncsAtOnce: boolean
}

type Numbered<T> = T & { readonly number: number }
type Event = Numbered<{ readonly member: MemberId; readonly input: Input; readonly label: string }>
type Local = Numbered<{
  readonly id: MemberId
  readonly inputs: readonly Input[]
  readonly moves: Map<Event, Move | string>
}>
type Model = Numbered<{ readonly state: State; readonly next: Map<Move, Model | string> }>

interface Move {
  readonly local: Local
  readonly seen: Observation
  readonly sent: readonly Event[]
}

interface Cluster {
  readonly locals: readonly Local[]
  /** The possible events: local ones, and the delivery of each sent message. */
  readonly events: readonly Event[]
  readonly model: Model
  readonly left: Readonly<Record<'timeout' | 'propose' | 'crash', number>>
}

export class CoreSpace implements Space<Cluster> {
  readonly initial: Cluster
  readonly #options: ConstructorParameters<typeof CoreMember>[1]
  readonly #events = new Map<string, Event>()
  readonly #locals = new Map<string, Local>()
  readonly #models = new Map<string, Model>()

  constructor({ members, timeouts, proposals, crashes, syncsAtOnce }: CoreScope) {
    const voters = Array.from({ length: members }, (_, index) => toMemberId(`m${index + 1}`))
    this.#options = { voters, syncsAtOnce }
    this.initial = {
      locals: voters.map((id) => this.#local(new CoreMember(id, this.#options), id, [])),
      events: voters.flatMap((id) =>
        (['timeout', 'propose', 'sync', 'crash'] as const).map((input) => this.#event(id, input)),
      ),
      model: this.#model(initialState),
      left: { timeout: timeouts, propose: proposals, crash: crashes },
    }
  }

  keyOf({ locals, events, model, left }: Cluster): string {
    const messages = events.slice(this.initial.events.length)
    return [
      left.timeout,
      left.propose,
      left.crash,
      ...[model, ...locals, ...messages].map(({ number }) => number),
    ].join()
  }

  *stepsFrom(cluster: Cluster): Generator<readonly [string, Cluster | string]> {
    // The initial state is symmetric, so only the first member needs to act.
    for (const local of cluster === this.initial ? cluster.locals.slice(0, 1) : cluster.locals) {
      for (const event of cluster.events) {
        const next = event.member === local.id ? this.#step(cluster, local, event) : undefined
        if (next !== undefined) yield [event.label, next]
      }
    }
  }

  /** Undefined when the event is beyond the scope or changes nothing. */
  #step({ locals, events, model, left }: Cluster, local: Local, event: Event): Cluster | string | undefined {
    const { input } = event
    const isCounted = typeof input === 'string' && input !== 'sync'
    if (isCounted && left[input] === 0) return undefined
    const move = remembered(local.moves, event, () => this.#run(local, input))
    if (typeof move === 'string') return move
    const fresh = move.sent.filter((sent) => !events.includes(sent))
    if (move.local === local && fresh.length === 0) return undefined
    const next = remembered(model.next, move, () => {
      const state = follow(model.state, move.seen)
      return typeof state === 'string' ? state : this.#model(state)
    })
    if (typeof next === 'string') return next
    return {
      locals: locals.map((each) => (each === local ? move.local : each)),
      events: fresh.length === 0 ? events : [...events, ...fresh].sort((a, b) => a.number - b.number),
      model: next,
      left: isCounted ? { ...left, [input]: left[input] - 1 } : left,
    }
  }

  #run({ id, inputs }: Local, input: Input): Move | string {
    const member = new CoreMember(id, this.#options)
    for (const earlier of inputs) member.take(earlier)
    try {
      const seen = member.take(input)
      const sent = new Set(seen.sent.map((message) => this.#event(message.to, message)))
      return { local: this.#local(member, id, [...inputs, input]), seen, sent: [...sent] }
    } catch (error) {
      return messageOf(error)
    }
  }

  #event(member: MemberId, input: Input): Event {
    const label = `${member}: ${typeof input === 'string' ? input : JSON.stringify(input)}`
    return remembered(this.#events, label, () => ({ number: this.#events.size, member, input, label }))
  }

  #local(member: CoreMember, id: MemberId, inputs: readonly Input[]): Local {
    return remembered(this.#locals, member.fingerprint(), () => ({
      number: this.#locals.size,
      id,
      inputs,
      moves: new Map(),
    }))
  }

  #model(state: State): Model {
    return remembered(this.#models, keyOf(state), () => ({
      number: this.#models.size,
      state,
      next: new Map(),
    }))
  }
}

function remembered<K, V>(known: Map<K, V>, key: K, make: () => V): V {
  const found = known.get(key)
  if (found !== undefined) return found
  const made = make()
  known.set(key, made)
  return made
}
