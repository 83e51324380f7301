import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t from 'tap'
import { checkProperty } from '../../lib/faults/run-arbitrary.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { warningsOf } from '../../lib/platform/testing/warnings.ts'
import { layerNamed } from '../../harness/sim/layers/catalog.ts'
import { readRun } from '../../harness/report/index.ts'
import { changeOfVerdict, replayRun } from '../../harness/sim/run/replay.ts'
import {
  faults,
  keep,
  linearizable,
  type LinearizableOptions,
  type RegisterOperation,
  simulate,
  type TaskContext,
} from './testing.ts'

t.test('a simulated run passes and replays identically from its directory', async (t) => {
  const runs = mkdtempSync(`${tmpdir()}/skedia-runs-`)
  t.teardown(() => rmSync(runs, { recursive: true }))
  const run = await simulate([{ kind: 'power-cut', target: 'leader', atMs: 500, durationMs: 400 }])
  t.ok(linearizable(run))
  const kept = readRun(createNodeFiles(), keep(run, 'one', runs))
  t.match(await replayRun(kept), { note: /same history/, run: { verdict: { result: 'held' } } })
  await t.rejects(replayRun({ ...kept, scenario: {} }), {
    name: 'RunDirectoryError',
    message: /scenario.scope/,
  })
})

t.test(
  'a replay tells when its events or its verdict differ, also in a layer without operations',
  async (t) => {
    const layer = await layerNamed('raft').load()
    const { run } = await layer.run(layer.scenarioOf(9n), {})
    t.match(await replayRun(JSON.parse(JSON.stringify(run))), { note: /same history/ })
    t.equal(changeOfVerdict(run, run), undefined)
    t.match(await replayRun({ ...run, traceHash: '0' }), { note: /another history/ })
    const violations = [{ checker: 'commit', message: '', atMs: 1, operations: [] }]
    const failed = {
      ...run,
      traceHash: undefined,
      verdict: { result: 'violated' as const, violations, doubts: [] },
    }
    t.match(await replayRun(failed), { note: /another history/ })
    t.equal(
      changeOfVerdict(failed, run),
      'the verdict has changed: it was saved as violated (commit), and is now held',
    )
  },
)

t.test('unknown options and faults that hit nothing give warnings, and the run still passes', async (t) => {
  const schedule = [
    { kind: 'kill', target: 'm5', atMs: 500, durationMs: 100 },
    { kind: 'cut', target: 'm1', to: 'm4', atMs: 500, durationMs: 100 },
    { kind: 'kill', target: 'scheduler', atMs: 600, durationMs: 100 },
    { kind: 'kill', target: 'm1', atMs: 700, durationMs: 100 },
  ] as const
  const options = { seed: 1, read: 'serializable' }
  t.same(await warningsOf(async () => linearizable(await simulate(schedule, options))), [
    'simulate ignores the unknown option "read"; its options are scope, members, seed, reads, task',
    'simulate: no process is named m5, so its faults hit nothing; the processes are m1, m2, m3',
    'simulate: no process is named m4, so its faults hit nothing; the processes are m1, m2, m3',
    'simulate: this fault hit nothing: at 0.600 s: kill scheduler for 100 ms',
  ])
})

t.test('a generated fault that misses by chance is recorded without a warning', async (t) => {
  const [schedule = []] = await fc.sample(
    faults({ from: [{ kind: 'kill', target: 'scheduler', atMs: 0, durationMs: 1 }] }),
    { numRuns: 1 },
  )
  t.same(await warningsOf(async () => t.match((await simulate(schedule)).misses, [{ isMistake: false }])), [])
})

t.test('a run names the fields of its scenario that the layer ignores', async (t) => {
  const layer = await layerNamed('api').load()
  const scenario = layer.parse({ ...layer.scenarioOf(1n), schedule: [], aim: { counter: 'a', attempt: 0 } })
  const { run } = await layer.run(scenario, { untilMs: 1 })
  t.same(run.misses, [{ message: 'the layer api ignores scenario.aim', isMistake: true }])
})

t.test('a failed assertion in a task fails the property', async (t) => {
  const task = async ({ store }: TaskContext) => {
    const { count } = await store.range({ key: Uint8Array.of(1) })
    if (count === 0) throw new Error('nobody wrote my key')
  }
  const property = fc.property(faults({ countMax: 2 }), async (schedule) =>
    linearizable(await simulate(schedule, { task })),
  )
  const { counterexample, errorInstance } = await checkProperty(property, { seed: 1 })
  t.same(counterexample, [[]], 'it shrinks to no fault at all')
  t.match(errorInstance, { message: /nobody wrote my key/ })
})

t.test('a given schedule is generated unchanged, and shrinks', async (t) => {
  const kill = (atMs: number) => ({ kind: 'kill', target: 'leader', atMs, durationMs: 50 }) as const
  const from = [kill(1), kill(2), kill(3)]
  const property = fc.property(faults({ from }), (schedule) => schedule.every(({ atMs }) => atMs !== 2))
  t.same(
    [await fc.sample(faults({ from }), { numRuns: 1 }), (await checkProperty(property)).counterexample],
    [[from], [[kill(2)]]],
  )
})

t.test('a user-supplied register history is checked', async (t) => {
  const read = (value: unknown, callMs: number): RegisterOperation => ({
    type: 'read',
    value,
    callMs,
    returnMs: callMs + 1,
  })
  const begun: readonly RegisterOperation[] = [
    { type: 'cas', expected: null, value: 1, succeeded: true, callMs: 0, returnMs: 1 },
    { type: 'write', value: 2, callMs: 2 },
  ]
  t.ok(linearizable([...begun, read(1, 10), read(2, 20)]))
  t.throws(() => linearizable([...begun, read(2, 10), read(1, 20)]), /violated.*response to #3/s)
  t.throws(() => linearizable([...begun, read(null, 10)]), /violated/)
  t.throws(() => linearizable([]), /inconclusive/)
})

t.test('the values of a register are compared by structure, or refused', async (t) => {
  const check = (written: unknown, read: unknown) => () =>
    linearizable([
      { type: 'write', value: written, callMs: 0, returnMs: 1 },
      { type: 'read', value: read, callMs: 2, returnMs: 3 },
    ])
  t.doesNotThrow(check({ a: 1n, b: new Set([1, 2]) }, { b: new Set([2, 1]), a: 1n, c: undefined }))
  t.doesNotThrow(check([Buffer.of(1), new Date(0)], [Uint8Array.of(1), new Date(0)]))
  const distinct = [
    1,
    '1',
    1n,
    NaN,
    [1],
    [NaN],
    [null],
    {},
    new Set([1]),
    new Set([2]),
    new Map([[1, 2]]),
    Buffer.of(1),
  ]
  for (const [at, one] of distinct.entries())
    for (const other of distinct.slice(0, at)) t.throws(check(one, other), /^violated/)
  const circular: unknown[] = []
  circular.push(circular)
  for (const opaque of [() => 1, Symbol('a'), /a/, Promise.resolve(), new (class Secret {})(), circular])
    t.throws(check(1, opaque), { name: 'RangeError', message: /^operation 1 .*cannot be compared/ })
})

t.test("a misspelt or contradictory field is refused, and a user's own is not", async (t) => {
  const write = { type: 'write', value: 1, callMs: 0, returnMs: 1, node: 'a', endMs: 1 } as const
  t.ok(linearizable([write, { type: 'delete', callMs: 2, returnMs: 3 }]))
  for (const wrong of [
    { type: 'read', value: 2, callMs: 2 },
    { type: 'write', value: 2, callMs: 2, returnMS: 3 },
    { type: 'read', vaule: 2, callMs: 2, returnMs: 3 },
    { type: 'cas', expected: 1, value: 2, succeeded: true, callMs: 2 },
    { ...write, succeeded: false },
    { ...write, expected: 2 },
    null,
  ])
    t.throws(() => linearizable([write, trusted<RegisterOperation>(wrong)]), {
      name: 'RangeError',
      message: /^operation 1 /,
    })
})

t.test('an undecided history is discarded with a warning, or fails the property', async (t) => {
  const history = [{ type: 'write', value: 1, callMs: 0, returnMs: 1 }] as const
  const hasFailed = async (options: LinearizableOptions): Promise<boolean> => {
    const property = fc.property(fc.constant(1000), (stepsMax: number) =>
      linearizable(history, { ...options, stepsMax }),
    )
    return (await checkProperty(property, { examples: [trusted([1])], numRuns: 2 })).failed
  }
  t.match(await warningsOf(async () => t.notOk(await hasFailed({}))), [/onInconclusive.*stepsMax/s])
  t.ok(await hasFailed({ onInconclusive: 'fail' }))
  t.throws(() => linearizable(history, undefined, { stepsMax: 1 }), /inconclusive/)
  t.throws(
    () => linearizable(history, { onInconclusive: trusted<'fail'>('throw') }),
    /must be 'discard' or 'fail'/,
  )
  t.ok([history].every(linearizable))
})

t.test('invalid arguments are named', async (t) => {
  t.throws(() => faults({ kinds: ['stale-apiserver'] }), /no fault "stale-apiserver"/)
  t.throws(
    () => linearizable([{ type: 'write', value: 1, callMs: 5, returnMs: 4 }]),
    /operation 0 needs a callMs/,
  )
  await t.rejects(
    simulate([{ kind: 'kill', target: 'boss', atMs: 0, durationMs: 1 }]),
    /schedule\[0\].target/,
  )
  await t.rejects(
    simulate([{ kind: 'no-descriptors', target: 'm1', atMs: 0, durationMs: 1 }]),
    /the simulation cannot apply the fault no-descriptors/,
  )
  await t.rejects(simulate([], { members: 9 }), /members must be/)
})
