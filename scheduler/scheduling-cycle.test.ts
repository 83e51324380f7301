import t from 'tap'
import { seededRandom } from '../lib/platform/random.ts'
import { nodeInfoOf } from './cache/node-info.ts'
import { podInfoOf } from './cache/pod-info.ts'
import { snapshotOf } from './cache/snapshot.ts'
import { CycleState } from './framework/cycle-state.ts'
import type { Plugin } from './framework/extension-points.ts'
import { Framework } from './framework/framework.ts'
import { unschedulable } from './framework/rejection.ts'
import { Nominator } from './queue/nominator.ts'
import { chooseNode, nodesToFind, type NodeCursor } from './scheduling-cycle.ts'
import { fakeHandle } from './testing/fake-handle.ts'
import { ManualClock } from './testing/manual-clock.ts'
import { nodeOfShape, podOfShape } from './testing/objects.ts'

const nominator = new Nominator()

async function choose(
  plugins: readonly Plugin[],
  nodes: number,
  options: { rotation?: NodeCursor; nominated?: string; seed?: bigint } = {},
) {
  const evaluated: string[] = []
  const watcher: Plugin = {
    name: 'watcher',
    filter: (_state, _pod, node) => {
      evaluated.push(node.name)
      return undefined
    },
  }
  const framework = new Framework({
    pluginsAt: () => [watcher, ...plugins].map((plugin) => ({ plugin, weight: 1 })),
    clock: new ManualClock(),
    nominator,
  })
  const pod = podOfShape({ name: 'p' })
  const choice = await chooseNode({
    extenders: fakeHandle().extenders,
    percentageOfNodesToScore: 0,
    signal: new AbortController().signal,
    framework,
    state: new CycleState(),
    pod: podInfoOf({ ...pod, status: { nominatedNodeName: options.nominated } }),
    snapshot: snapshotOf(
      Array.from({ length: nodes }, (_, index) => nodeInfoOf(nodeOfShape({ name: `n${index}` }))),
    ),
    rotation: options.rotation ?? { nextIndex: 0 },
    random: seededRandom(options.seed ?? 1n),
  })
  return { choice, evaluated }
}

void t.test('small clusters are evaluated in full, and large ones are sampled', async (t) => {
  t.same(
    [1, 99, 100, 250, 1000, 5000, 20_000].map((nodesTotal) => nodesToFind({ nodesTotal, percentage: 0 })),
    [1, 99, 100, 120, 420, 500, 1000],
  )
})

void t.test('each cycle starts where the last one ended, so that every node gets its turn', async (t) => {
  const rotation = { nextIndex: 0 }
  const seen = new Set<string>()
  for (let cycle = 0; cycle < 3; cycle += 1)
    for (const name of (await choose([], 240, { rotation })).evaluated) seen.add(name)
  t.equal(seen.size, 240)
  t.equal((await choose([], 240, { rotation })).evaluated[0], 'n111')
})

void t.test('the highest score wins, and ties are broken randomly', async (t) => {
  const winners = new Map<string, number>()
  for (let seed = 0n; seed < 300n; seed += 1n) {
    const { choice } = await choose([], 3, { seed })
    const name = choice.nodeName ?? ''
    winners.set(name, (winners.get(name) ?? 0) + 1)
  }
  t.equal(winners.size, 3)
  for (const count of winners.values()) t.ok(count > 60)
  const best: Plugin = { name: 'best', score: (_state, _pod, node) => (node.name === 'n2' ? 100 : 0) }
  t.match((await choose([best], 3)).choice, { nodeName: 'n2', feasible: { length: 3 } })
})

void t.test('a nominated node that still fits is selected without evaluating others', async (t) => {
  const { choice, evaluated } = await choose([], 5, { nominated: 'n3' })
  t.match(choice, { nodeName: 'n3' })
  t.same(evaluated, ['n3'])
  const closed: Plugin = {
    name: 'closed',
    filter: (_s, _p, node) => (node.name === 'n3' ? unschedulable('closed', 'no') : undefined),
  }
  t.match((await choose([closed], 5, { nominated: 'n3' })).choice, { nodeName: /n[0124]/ })
})

void t.test('only the nodes from preFilter are evaluated, and the message names the plugin', async (t) => {
  const narrow: Plugin = {
    name: 'only',
    preFilter: () => ({ kind: 'only', nodeNames: new Set(['n1']) }),
    filter: () => unschedulable('only', 'too full'),
  }
  const { choice, evaluated } = await choose([narrow], 4)
  t.same(evaluated, ['n1'])
  t.equal(choice.nodeName, undefined)
  t.equal(choice.diagnosis.rejections.size, 1)
  t.same(choice.diagnosis.absentRejection?.reasons, ["node(s) didn't satisfy plugin(s) [only]"])
})
