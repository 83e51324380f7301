/** What a reader sees who has only `report.html`. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { openPage } from '../../cluster/dashboard/testing/browser.ts'
import { overprintedLabels } from '../../cluster/dashboard/testing/chromium.ts'
import { defined } from '../../lib/platform/assert.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import type { FaultEffect, Injection } from '../../lib/faults/fault.ts'
import { verdictOf } from '../checkers/verdict.ts'
import { mayWrite } from '../history/history.ts'
import type { Run } from '../checkers/run.ts'
import { runWith } from '../../test/planted/hunt.ts'
import type { BatchItem } from '../sim/search/batch.ts'
import { generateScenario } from '../sim/index.ts'
import { startCluster, testController } from '../../cli/exports/index.ts'
import { deploy, keep, recorder, simulate } from '../../cli/exports/testing.ts'
import { bugs } from '../../test/planted/bugs.ts'
import { knownBugs } from '../controller-test/known-bugs/catalog.fixture.ts'
import { searchOptionsOf } from '../controller-test/known-bugs/known-bug.fixture.ts'
import { controllerReportPage } from '../controller-test/report-trace.ts'
import { controllersLayer } from '../sim/layers/controllers/layer.ts'
import { writeRun } from './run-directory.ts'
import { markupValue, staleRun } from './stale-run.fixture.ts'

const timeout = 300_000
t.setTimeout(3 * timeout)
const { page, problems, close } = await openPage()
const runs = mkdtempSync(`${tmpdir()}/skedia runs-`)
t.teardown(() => close().then(() => rmSync(runs, { recursive: true })))

const texts = (selector: string) => page.locator(selector).allTextContents()

async function open(name: string, run: Run): Promise<string> {
  const directory = writeRun(createNodeFiles(), runs, name, run)
  await page.goto(`file://${directory}/report.html`)
  t.same(await overprintedLabels(page), [], `no labels overprint in ${name}`)
  return directory
}

const seeds = Array.from({ length: 200 }, (_, index) => ({ layer: 'raft', seed: `${index + 1}` }))

async function openPlanted(name: string, items: readonly BatchItem[] = seeds): Promise<void> {
  const patch = defined(
    bugs.find((bug) => bug.name === name),
    name,
  )
  const outcomes = await runWith({ ...patch, layers: [] }, { items }, false)
  await open(patch.name, defined(outcomes.at(-1)?.run, 'a failing run'))
}

t.test("an application's step has its pods, their signals and its cause", { timeout }, async (t) => {
  const cluster = await startCluster({ isolation: 'sim', members: 1, nodes: 2 })
  t.teardown(() => cluster.close())
  const manifests = ['examples/rollout/web-fixed.yaml']
  const app = await deploy(cluster, { manifests })
  const values: string[] = []
  const client = {
    write: async (_: unknown, value: string) => values.push(value),
    read: async () => values,
    runsDir: runs,
  }
  const onProgress = (text: string) => text.startsWith('step 2') && values.splice(0, 3)
  await open(
    'steps',
    await app.test({ steps: [{ kind: 'delete', target: 'any' }], repeat: 2, onProgress }, client),
  )
  t.match(await texts('#steps-of-test nav button'), [/^✓ 1\. delete any/, /^✗ 2\. delete any/])
  t.match(await texts('#steps-of-test .cause'), [/lost 3 writes .* no PersistentVolumeClaim.*The remedy/])
  t.match(await texts('#steps-of-test .moment text'), ['SIGTERM', /^exit/])
  t.equal((await texts('#steps-of-test [data-pod]')).length, 3)
  await page.click('#steps-of-test nav button')
  t.same(await texts('#steps-of-test .cause'), [])
})

t.test('a stale read is shown with the longest valid order, and values stay text', { timeout }, async (t) => {
  const directory = await open('one', staleRun())
  t.same(await texts('h1'), ['✗ violated'])
  t.match(await texts('#commands'), [`skedia replay '${directory}'`])
  t.match(await texts('.chart .conflict title'), [markupValue, 'get r/1 → ok [r/1=v49@51]'])
  t.same(await texts('.belief .role'), ['leader', 'leader'])
  t.match(await page.textContent('.order'), /has 101 operations.*omitted.*#101 c4@m1.*cannot be next/)
  t.match(await page.textContent('#notation'), 'written at revision')
  await page.keyboard.press('0')
  t.same(await texts('[data-lane=m2] title'), ['follower, term 1', 'leader, term 2'])
  t.match(await texts('.fault title'), ['partition m1'])
  t.same([(await texts('.call')).length, (await texts('.points path')).length], [102, 101])
  t.equal(await page.locator('img').count(), 0)
})

t.test("the page of a broken commit rule shows the entry's term and the leader's", { timeout }, async (t) => {
  await openPlanted('an-old-terms-entry-is-committed-by-counting')
  t.match(await page.textContent('.sentence'), /^commit rule/)
  t.match(await page.textContent('#findings'), 'the entry is from its own term')
  await page.keyboard.press('ArrowLeft')
  const [, leader, index, old, term] =
    /^(m\d) commits entry (\d+) .* from term (\d+) and \1 leads term (\d+)/.exec(
      `${await page.textContent('.sentence')}`,
    ) ?? []
  const member = page.locator(`[data-member=${leader}]`)
  t.match(await member.textContent(), `leader term ${term} · voted ${leader} · commit ${index}`)
  t.equal(await member.getByTitle(`entry ${index}, term ${old}, committed`).count(), 1)
  await page.keyboard.press('ArrowLeft')
  t.equal(await member.getByTitle(`entry ${index}, term ${old}, uncommitted`).count(), 1)
})

t.test('the page of a read without a quorum shows who confirmed it', { timeout }, async (t) => {
  // The pause keeps the leader of the minority from stepping down in time.
  const schedule = [
    { kind: 'partition', size: 2, target: 'leader', atMs: 500, durationMs: 2000 },
    { kind: 'pause', target: 'leader', atMs: 520, durationMs: 700 },
  ] as const
  await openPlanted(
    'one-follower-confirms-a-read',
    [1n, 2n, 3n, 4n].map((seed) => ({
      scenario: generateScenario('store', seed, { members: 5, hasSmallLimits: false, schedule }),
    })),
  )
  t.match(
    await page.textContent('#findings'),
    /^read index.*a majority has confirmed.*suspect step.*although only .*\(\d of \d voters/,
  )
  t.match(
    await page.textContent('.steps'),
    /separates m\d and m\d from m\d, m\d and m\d.*becomes the leader of term.*allows a read/,
  )
})

const suspects = {
  'half-of-the-voters-elect': /becomes the leader of term \d+, although only/,
  'a-new-leader-reads-before-it-commits': /allows a read .* had not yet committed an entry of its own term/,
  'an-append-ignores-the-previous-term': /accepts .* although its own entry \d+ is from term \d+/,
  'one-follower-confirms-a-read': /allows a read .* although only/,
}
for (const [name, sentence] of Object.entries(suspects))
  t.test(`the page of ${name} names the suspect step`, { timeout }, async (t) => {
    await openPlanted(name)
    t.match((await texts('#findings p .anchor'))[0], sentence)
  })

t.test("an application's page has every lost write, and its logs stay text", { timeout }, async (t) => {
  const cluster = await startCluster({ isolation: 'sim', members: 1 })
  t.teardown(() => cluster.close())
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'db' },
    spec: { containers: [{ name: 'db', image: 'db' }] },
  })
  const history = recorder(cluster, { runsDir: runs })
  const stored = new Array<string>()
  const lost = new Array<string>()
  const write = (name: string) => () =>
    history.write(name, (value) => (name === 'a' ? stored : lost).push(value))
  await history.run(
    [{ kind: 'kill', target: 'pod/db', atMs: 1000, durationMs: 2000 }],
    ['a', 'b', 'c'].map(write),
  )
  await history.read(async () => stored)
  const run = history.result()
  const line = { type: 'log', process: 'pod/db', atMs: 1, text: markupValue } as const
  const crashes = [{ pod: 'pod/db', container: 'db', exitCode: 1, count: 1, lastLines: [markupValue] }]
  const application = run.application && { ...run.application, crashes }
  await open('application', {
    ...run,
    ...(application && { application }),
    record: { events: [line, ...(run.record?.events ?? [])] },
  })
  t.match(await texts('#losses summary'), [/^b lost (\d+) of \1 /, /^c lost/])
  t.equal(await page.locator('.call.call-lost').count(), lost.length)
  t.same(await texts('#findings #crashes pre'), [`  │ ${markupValue}`])
  t.match(await page.textContent('#coverage'), /before faults.*kill pod\/db.*cannot reveal/)
  t.match(await page.textContent('.steps'), /Event of pod\/db.*Fault: kill.*exited with code 137/)
  await page.getByRole('searchbox').fill('<IMG')
  t.same(await texts('.steps li span'), [`pod/db │ ${markupValue}`])
  t.equal(await page.locator('img').count(), 0)
})

/** Replaces parts of the run with the stale read. */
const runWithParts = (parts: Partial<Run>): Run => ({
  ...staleRun(),
  samples: [],
  record: undefined,
  ...parts,
})

function injection(fault: FaultEffect, target: string, startMs: number, durationMs: number): Injection {
  const timed = { ...fault, target, atMs: startMs, durationMs }
  return { fault: timed, targets: [target], startMs, endMs: startMs + durationMs }
}

t.test(
  "a pod's lane shows its loss of power, and its error stands beside the verdict",
  { timeout },
  async (t) => {
    const pod = { type: 'pod', atMs: 0, status: 'Running', isReady: true, restarts: 0 } as const
    const lines = [
      [1, '{"level":"info","msg":"serving","port":1}'],
      [400, '{"level":"info","msg":"serving","port":2}'],
      [410, '{"ts":1,"level":"error","msg":"no snapshot","dir":"/data"}'],
    ] as const
    const { history } = staleRun()
    const writes = history.operations.filter(({ request }) => mayWrite(request)).map(({ id }) => id)
    const lacking = { 'db-0': writes.slice(0, 5), 'db-1': writes.slice(5, 7) }
    const run = runWithParts({
      strikes: [injection({ kind: 'power-cut' }, 'node/n2', 50, 300)],
      verdict: verdictOf([{ checker: 'divergence', message: 'differ', atMs: 500, operations: [], lacking }]),
      record: {
        events: [
          ...[0, 1].map((at) => ({ ...pod, process: `pod/db-${at}`, node: `n${at + 1}` })),
          ...lines.map(([atMs, text]) => ({ type: 'log', process: 'pod/db-1', atMs, text }) as const),
        ],
      },
    })
    await open('power-cut', run)
    t.same(await texts('[data-lane="pod/db-0"] .outage'), [])
    t.same(await texts('[data-lane="pod/db-1"] .outage text'), ['its machine has no power'])
    t.match(await texts('#findings #log-evidence button'), {
      length: 1,
      0: 'First error: ERROR no snapshot dir=/data',
    })
    t.equal(await page.locator('.call.call-diverged').count(), 7)
    t.match((await texts('.lack text')).join(), /db-0 lacks \d+ writes? of .*db-1 lacks/)
  },
)

t.test('every fault has a label, or a row that names its kind', { timeout }, async (t) => {
  const kinds = ['kill', 'pause', 'bridge'] as const
  const strikes = Array.from({ length: 60 }, (_, at) =>
    injection({ kind: kinds[at % 3] ?? 'kill' }, 'm1', 5 * at, 4),
  )
  await open('few', runWithParts({ strikes: strikes.slice(0, 3) }))
  await page.keyboard.press('0')
  t.same(
    await page.locator('.fault text:visible').allTextContents(),
    kinds.map((kind) => `${kind} m1`),
  )
  await open('many', runWithParts({ strikes }))
  await page.keyboard.press('0')
  t.match(await texts('.chart > svg > .label'), kinds)
  t.same([await page.locator('.fault').count(), await overprintedLabels(page)], [60, []])
})

t.test("a Jepsen file's page has its nemesis, its indexes and the violated key", { timeout }, async (t) => {
  const write = (process: number, key: number, value: number) =>
    [':invoke', ':ok'].map((type) => `:type ${type} :process ${process} :f :write :value [${key} ${value}]`)
  const nemesis = (f: string) => `:type :info :process :nemesis :f ${f} :value nil`
  const events = [
    ...[1, 2, 3].flatMap((value) => [...write(0, 7, value), ...write(1, 8, value)]),
    ...[':start', ':start'].map(nemesis),
    ':type :invoke :process 2 :f :read :value [8 nil]',
    ':type :ok :process 2 :f :read :value [8 1]',
    ...[':stop', ':stop'].map(nemesis),
  ]
  const lines = events.map((event, index) => `{:index ${index} :time ${index}000000 ${event}}`)
  createNodeFiles().write(`${runs}/history.edn`, lines.join('\n'))
  const args = ['replay', `${runs}/history.edn`, '--model', 'cas-register', '--runs', runs]
  t.equal(spawnSync(process.execPath, ['bin/skedia.js', ...args]).status, 1)
  await page.goto(`file://${runs}/latest/report.html`)
  t.match(
    [...(await texts('#findings h2')), ...(await texts('.order .stuck button'))],
    ['index 15', /^index 15 process 2/],
  )
  await page.keyboard.press('0')
  t.same(await texts('.label.of-client'), ['process 1', 'process 2', 'other keys'])
  t.match(await texts('.fault text'), ['start'])
  t.same([(await texts('.call.call-read')).length, (await texts('.call.call-write')).length], [1, 6])
  t.same(await overprintedLabels(page), [])
})

t.test("a user's model and the faults of its run are on one page", { timeout }, async (t) => {
  const run = await simulate([{ kind: 'kill', target: 'leader', atMs: 500, durationMs: 200 }])
  const history = [400, 800].map((callMs) => ({ input: 'next', output: 1, callMs, returnMs: callMs + 50 }))
  const model = {
    init: () => 0,
    step: (last: number, _: string, found?: number) => [found === last + 1, last + 1] as const,
  }
  await page.goto(`file://${keep(history, 'model', { model, run, runsDir: runs })}/report.html`)
  t.same(await texts('h1'), ['✗ violated'])
  t.match(await texts('.fault title'), [/^kill m\d/])
  t.match(await page.textContent('.order .stuck'), '#1')
})

t.test("a built-in controller's page shows what its watch had not delivered", { timeout }, async (t) => {
  const items = seeds.map(({ seed }) => ({
    scenario: controllersLayer.scenarioOf(BigInt(seed), 'deployments'),
  }))
  await openPlanted('a-replicaset-trusts-its-cached-pods', items)
  t.match(
    await page.textContent('#findings'),
    /The rule\. A ReplicaSet.*suspect step\. replicaset-controller on c\d \w+ Pod/,
  )
  t.match(
    await page.textContent('.objects-involved'),
    /Apiserver.*Preconditions.*term.*Not yet:.*replicaset-controller on c\d/,
  )
})

t.test('the page of a write after its term shows that the apiserver was wrong', { timeout }, async (t) => {
  await openPlanted(
    'the-term-is-checked-before-the-transaction',
    seeds.slice(6, 40).map((seed) => ({ ...seed, layer: 'components' })),
  )
  t.match(
    await page.textContent('#findings'),
    /^fencing: (\w+) changed .* after its term.*suspect step\. \S+ on \1 /s,
  )
  t.match(
    await page.textContent('.objects-involved'),
    /Apiservera\d.*Fencing term(\d+ \(\w+\)), which was current when the request was sent\. When it was applied, the Lease's term was (?!\1\.)/s,
  )
})

t.test("the page of a user's controller shows the stale view behind a deletion", { timeout }, async (t) => {
  const bug = defined(
    knownBugs.find(({ fault, problem }) => fault.startsWith('stale') && problem.startsWith('wrongly')),
    'a stale deletion',
  )
  const only = [bug.fault]
  const report = await testController({ ...searchOptionsOf(bug, true), only })
  createNodeFiles().write(
    `${runs}/report.html`,
    controllerReportPage('operator', report, () => 'replay'),
  )
  await page.goto(`file://${runs}/report.html`)
  t.match(
    await page.textContent('#findings'),
    /^wrongly deleted.*The rule.*suspect step\. The controller deletes/s,
  )
  t.match(
    await page.textContent('.objects-involved'),
    /Requestdelete .*Preconditions.*Databaseup to revision \d+\. Not yet/,
  )
  t.notMatch(await page.textContent('.objects-involved'), 'get databases', 'a read before its restart')
  await page.getByRole('button', { name: 'Fault-free run' }).click()
  t.equal(await page.locator('#findings').count(), 0)
  t.match(await page.textContent('.steps'), 'The controller creates')
  await page.getByRole('button', { name: /^Finding/ }).click()
})

t.test('the page fits a phone, and loads nothing', { timeout }, async (t) => {
  await page.setViewportSize({ width: 360, height: 740 })
  for (const name of ['application', 'one-follower-confirms-a-read', '.']) {
    await page.goto(`file://${runs}/${name}/report.html`)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, name)
  }
  t.same(
    problems.filter((url) => !/^file:\S+\/report\.html$/.test(url)),
    [],
  )
})
