/** Generates the Services, the policies and the events of a run. Pure. */
import * as fc from 'fast-check'
import { draw } from '../../../lib/faults/run-arbitrary.ts'
import { defined } from '../../../lib/platform/assert.ts'

type TrafficPolicy = 'Cluster' | 'Local'

export interface ServiceVariant {
  readonly external: TrafficPolicy
  readonly internal: TrafficPolicy
  readonly hasAffinity: boolean
}

/** Different ways to allow the same traffic. */
export interface PolicyShape {
  readonly ports: 'number' | 'name' | 'range'
  readonly peers: 'all' | 'pods' | 'namespace'
}

export type TrafficEvent =
  | { readonly kind: 'rollout' | 'upgrade' | 'down' | 'add-machine' | 'remove-machine' | 'flush-host' }
  | { readonly kind: 'drain' | 'lose-machine' | 'flush-node' | 'pods-without-proxy'; readonly node: string }
  | { readonly kind: 'restart'; readonly processes: readonly string[]; readonly hasApi: boolean }

export interface TrafficScenario {
  /** For `skedia up`. */
  readonly flags: string
  readonly isRootless: boolean
  readonly services: readonly ServiceVariant[]
  readonly policy: PolicyShape
  readonly events: readonly TrafficEvent[]
}

/** Events are drawn from shuffled decks, so the first twenty include every kind. */
export function sampleScenario(seed: number, count: number, isRootless: boolean): TrafficScenario {
  const service = (
    external: TrafficPolicy,
    hasAffinity: fc.Arbitrary<boolean>,
    ...internal: TrafficPolicy[]
  ) => fc.record({ external: fc.constant(external), internal: fc.constantFrom(...internal), hasAffinity })
  const scenario = fc.record({
    services: fc.tuple(
      service('Cluster', fc.constant(false), 'Cluster', 'Local'),
      service('Local', fc.boolean(), 'Local'),
      fc.oneof(
        service('Cluster', fc.constant(true), 'Cluster'),
        service('Local', fc.constant(true), 'Cluster'),
      ),
    ),
    policy: fc.record({
      ports: fc.constantFrom('number', 'name', 'range'),
      peers: fc.constantFrom('all', 'pods', 'namespace'),
    }),
    events: fc.array(deckOf(isRootless), { minLength: count, maxLength: count }),
  })
  const { events, ...shapes } = defined(draw(scenario, seed)[0], 'a scenario')
  let changes = 0
  // A rootless cluster cannot remove a machine.
  const alternated = (event: TrafficEvent): TrafficEvent =>
    event.kind === 'add-machine' && !isRootless && changes++ % 2 === 1 ? { kind: 'remove-machine' } : event
  return {
    ...shapes,
    flags: '--machines 3',
    isRootless,
    events: events.flat().slice(0, count).map(alternated),
  }
}

function deckOf(isRootless: boolean): fc.Arbitrary<readonly TrafficEvent[]> {
  const number = fc.integer({ min: 1, max: 3 })
  const restart = (hasApi: boolean, ...names: string[]) =>
    number.map((n): TrafficEvent => {
      return { kind: 'restart', hasApi, processes: names.map((name) => name.replace('#', `${n}`)) }
    })
  const plain = ['rollout', 'upgrade', 'down', 'add-machine'] as const
  const others = isRootless ? (['rollout', 'rollout'] as const) : (['add-machine', 'flush-host'] as const)
  const onNode = ['drain', 'lose-machine', 'flush-node', 'pods-without-proxy'] as const
  const cards: readonly fc.Arbitrary<TrafficEvent>[] = [
    ...[...plain, ...others].map((kind) => fc.constant({ kind })),
    ...onNode.map((kind) => number.map((n) => ({ kind, node: `n${n}` }))),
    ...[true, false].flatMap((hasApi) => [
      ...['p#', 'n#', 'f1', 'supervisor'].map((name) => restart(hasApi, name)),
      restart(hasApi, 'm#', 's#', 'c1', 'c2', 'c3', ...(hasApi ? ['a#'] : [])),
    ]),
  ]
  return fc.tuple(...cards).chain((deck) => fc.shuffledSubarray(deck, { minLength: deck.length }))
}
