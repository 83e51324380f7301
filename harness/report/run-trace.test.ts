import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { arrowsOf } from '../../lib/trace/arrows.ts'
import { failoversOf } from '../../lib/trace/failovers.ts'
import { pointsOf } from '../../lib/trace/points.ts'
import { traceStepsOf } from '../../lib/trace/steps.ts'
import { decodeReport } from '../../lib/trace/trace.ts'
import { layerNamed } from '../sim/layers/catalog.ts'
import { keep, linearizable, type Model, simulate, type TaskContext } from '../../cli/exports/testing.ts'
import { replayRun } from '../sim/run/replay.ts'
import { readRun } from './index.ts'
import { linearizationOf, stepsText, traceOf } from './run-trace.ts'
import { staleRun } from './stale-run.fixture.ts'

const files = createNodeFiles()
const runsDir = mkdtempSync(`${tmpdir()}/skedia-run-trace-`)
t.teardown(() => rmSync(runsDir, { recursive: true }))

t.test('recording changes no run, and no step of a correct member is blamed', async (t) => {
  const layer = await layerNamed('raft').load()
  for (let seed = 1n; seed <= 8n; seed += 1n) {
    const scenario = layer.scenarioOf(seed)
    const { run, traceHash } = await layer.run(scenario, { isRecorded: true })
    t.equal(traceHash, (await layer.run(scenario, {})).traceHash)
    t.same(
      traceStepsOf(traceOf(run))
        .filter(({ tone, text }) => tone === 'bad' || /undefined|NaN/.test(text))
        .map(({ text }) => text),
      [],
    )
    t.same(
      failoversOf(traceOf(run))
        .flatMap(({ phases }) => phases)
        .filter(({ startMs, endMs }) => endMs < startMs),
      [],
    )
  }
})

t.test(
  "a task's operations and stack are saved, and only messages across its partition are lost",
  async (t) => {
    async function myTask({ store, sleep }: TaskContext) {
      await store.put('mine', 'ä')
      const compare = [{ key: 'mine', target: 'value', operator: '=', value: 'ä' }] as const
      await store.txn({ compare, success: [{ type: 'put', key: 'mine', value: 'b' }], failure: [] })
      await sleep(600)
      throw new Error(`${await store.get('mine')} ${await store.delete('mine')} ${await store.get('mine')}`)
    }
    const run = await simulate(
      [{ kind: 'partition', size: 1, target: 'follower', atMs: 300, durationMs: 2000 }],
      { task: myTask },
    )
    t.throws(() => linearizable(run), /b true undefined\n +at myTask/)
    const kept = readRun(files, keep(run, 'task', runsDir))
    t.match(
      stepsText(kept, 'all'),
      /task put mine=ä → ok.*task if value\(mine\) = ä then.*task get mine → ok \[mine=b@/s,
    )
    const lost = arrowsOf(traceOf(kept)).filter(({ fate, sender }) => fate === 'lost' && sender.atMs > 200)
    const [cutOff] = run.strikes[0]?.targets ?? []
    t.ok(
      lost.length > 0 &&
        lost.every(({ sender, message }) => sender.process === cutOff || message.peer === cutOff),
    )
  },
)

t.test('the points of the longest valid order ascend, each within its operation', async (t) => {
  const run = staleRun()
  const trace = { ...traceOf(run), linearization: linearizationOf(run) }
  const points = pointsOf(trace)
  t.equal(points.length, 101)
  t.match(trace.linearization, { stuck: 101, reason: /responds "ok \[r\/1=<.*got "ok \[r\/1=v49@51\]"/ })
  t.ok(
    points.every(({ call, atMs }, at) => {
      const { callMs = NaN, returnMs = NaN } = trace.calls[call] ?? {}
      return callMs <= atMs && atMs <= returnMs && atMs >= (points[at - 1]?.atMs ?? 0)
    }),
  )
})

t.test('a history is saved and replayed, with registers or with its own model', async (t) => {
  const model: Model<number, string, number> = {
    init: () => 0,
    step: (count, _, output) => [output === count + 1, count + 1],
  }
  const history = [1, 2, 2].map((output, at) => ({
    input: 'add',
    output,
    callMs: 2 * at,
    returnMs: 2 * at + 1,
  }))
  const own = await replayRun(readRun(files, keep(history, 'own', { model, runsDir })))
  t.match(own.run, {
    verdict: { result: 'violated' },
    linearization: {
      initialState: '0',
      order: [
        [0, '1'],
        [1, '2'],
      ],
      stuck: 2,
    },
  })
  const registers = [
    { type: 'write', value: 1, callMs: 0, returnMs: 1 },
    { type: 'read', value: 1, callMs: 2, returnMs: 3 },
  ] as const
  t.equal((await replayRun(readRun(files, keep(registers, 'held', runsDir)))).run.verdict.result, 'held')
  const wrong = readRun(
    files,
    keep([...registers, { type: 'read', value: 2, callMs: 4, returnMs: 5 }], 'wrong', runsDir),
  )
  t.match(linearizationOf(wrong), { order: [[0, '1'], [1]], stuck: 2 })
  t.throws(() => keep(history, 'none', runsDir), /needs a model/)
})

t.test('a run of an earlier release, which has no record, is shown from its samples', async (t) => {
  const directory = keep(staleRun(), 'earlier', runsDir)
  files.remove(`${directory}/trace.json`)
  t.match(stepsText(readRun(files, directory), 'conflicting'), /m2 is leader in term 2.*not linearizable/s)
})

t.test('the page has every operation unchanged, also one whose value is markup', async (t) => {
  const page = files.readText(`${keep(staleRun(), 'page', runsDir)}/report.html`)
  const [, json = ''] = /type="application\/json">([^<]*)<\/script>/.exec(page) ?? []
  t.strictSame(decodeReport(json).trace.calls, traceOf(staleRun()).calls)
})
