/** Writes the playground with the command, and uses it in Chromium and in Firefox. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { openPage, requireChromium } from '../../cluster/dashboard/testing/browser.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { fragmentOf, type SavedRun } from './script.ts'
import { findFirefox, launchFirefox } from './testing/firefox.ts'
import { generatedPlans, runPlan } from './testing/generated-runs.ts'

requireChromium()

const timeout = 300_000
t.setTimeout(3 * timeout)
const directory = mkdtempSync(`${tmpdir()}/skedia-playground-`)
const skedia = (...args: string[]) =>
  spawnSync(process.execPath, [resolve('bin/skedia.js'), ...args], { cwd: directory, encoding: 'utf8' })
const written = skedia('playground', 'my site/index.html')
const url = written.stdout.trim()
const { page, problems, close } = await openPage()
t.teardown(async () => {
  await close()
  rmSync(directory, { recursive: true, force: true })
})

const sees = (where: string, hasText: string | RegExp) => page.locator(where, { hasText }).first().waitFor()
const press = (name: string | RegExp) =>
  page.getByRole('button', { name, exact: true }).first().press('Enter')

async function open(fragment = ''): Promise<void> {
  await page.goto('about:blank')
  await page.goto(url + fragment)
  await sees('#quorum', /leader/i)
}

/** Plays a scene with the keyboard alone, and returns the text of each step. */
async function play(t: Test, title: RegExp, count: number): Promise<readonly string[]> {
  await press(title)
  const texts: string[] = []
  for (let step = 1; step <= count; step += 1) {
    await sees('.tour:has(.primary[aria-disabled=false]:focus)', `${step} of ${count}`)
    texts.push(await page.locator('.tour').innerText())
    t.equal(await page.evaluate('document.documentElement.scrollWidth - innerWidth'), 0, 'nothing overflows')
    for (const source of await page.locator('.tour .source').allInnerTexts()) t.ok(existsSync(source), source)
    await page.keyboard.press('Enter')
  }
  await page.locator('.scenes').waitFor()
  return texts
}

t.test('the command writes one small file, and overwrites only a playground', { timeout }, async (t) => {
  t.equal(url, `file://${directory}/my%20site/index.html`, written.stderr)
  t.ok(gzipSync(readFileSync(new URL(url))).length < 1_500_000)
  t.equal(statSync(new URL(url)).mode & 0o044, 0o044, 'a web server can read it')
  t.equal(skedia('playground', 'my site/index.html').status, 0)
  writeFileSync(`${directory}/playground.html`, 'my notes')
  t.match(skedia('playground'), { status: 64, stderr: /it exists, and is not a playground/ })
  t.equal(readFileSync(`${directory}/playground.html`, 'utf8'), 'my notes')
  t.match(skedia('playground', 'my site'), { status: 64, stderr: /not a regular file/ })
})

t.test('the first scene follows a Deployment through the components', { timeout }, async (t) => {
  await open()
  await sees('.welcome', 'The network, disks and containers are simulated')
  await sees('#objects', '3/3 ready')
  t.match(await play(t, /From kubectl apply/, 8), [
    /name: hello/,
    /accepted the Deployment hello.*RollingUpdate/,
    /m\d, the leader of term 1.*When m\d.* majority of the 3 members.*revision \d+/,
    /Deployment controller in c\d created the ReplicaSet hello-\w+, which asks for 2 pods/,
    /ReplicaSet controller in c\d created the pod hello-/,
    /scheduler s\d bound hello-[\w-]+ to the node n\d/,
    /kubelet of n\d .* address 10\.244\./,
    /2 of 2 pods available/,
  ])
})

t.test('the second scene loses the quorum of five machines, on a phone', { timeout }, async (t) => {
  await page.setViewportSize({ width: 375, height: 700 })
  await press('New cluster')
  await press('5 machines')
  await page.getByLabel('Seed').press('Enter')
  await sees('#objects', '5/5 ready')
  t.match(await play(t, /Lose the leader/, 5), [
    /m\d is the leader of 5 members[^]*3 of the 5/,
    /m\d fell silent, and m\d won the election.* 0 lost/,
    /Only m\d and m\d are left, and 2 of 5 is no majority.*still run 2 containers/,
    /cannot apply Deployment shop: .*store/,
    /No acknowledged write was lost[^]*\d+ acknowledged, 0 lost/,
  ])
  await page.setViewportSize({ width: 1280, height: 830 })
})

t.test('the third scene finds, shrinks and repairs a stale read', { timeout }, async (t) => {
  t.match(await play(t, /Break linearizability/, 4), [
    /serializable/,
    /was not linearizable\. \d+ more runs shrank it to this: at [\d.]+ s: partition [^;]+ms\./,
    /must see that write, but it read the older/,
    /12 of 12 runs were linearizable/,
  ])
})

t.test('a visitor steps, goes back, applies YAML and shares the run', { timeout }, async (t) => {
  await open()
  await sees('#objects', '3/3 ready')
  await page.keyboard.press('Space')
  await page.keyboard.press('k')
  await sees('#story', 'was killed')
  await page.keyboard.press('n')
  await sees('#remark', /^·m\d /)
  await page.keyboard.press('u')
  await sees('#remark', 'You are in the past')
  t.notMatch(await page.locator('#story').innerText(), /was killed/)

  await press('Apply YAML')
  await press('An invalid Deployment')
  await press('Apply')
  await sees('dialog .outcome', 'time is paused')
  await page.locator('dialog').getByRole('button', { name: 'Run time' }).press('Enter')
  await sees('dialog .outcome', 'spec.replicas: Invalid value: -1: must be greater than or equal to 0')
  await page.getByLabel('Manifests').fill('#'.repeat(70_000))
  await press('Apply')
  await sees('dialog .outcome', 'at most 65,536 characters')
  await press('Close')
  t.notMatch(await page.locator('#story').innerText(), /was killed/, 'the kill does not happen again')

  await press('web')
  await sees('dialog .yaml', 'progressDeadlineSeconds: 600')
  await page.getByLabel('Replicas').fill('5')
  await press('Scale')
  await sees('#objects', '5/5 ready')
  await press('Close')
  await press('All objects')
  await page.getByLabel('Kind').selectOption('ReplicaSet')
  await press(/^default\/web-/)
  await press('Delete')
  await sees('dialog .outcome', 'Deleted ReplicaSet web-')
  await press('Close')
  await press('Inject a fault')
  await press('Inject')
  await sees('#failover', 'm3 →')
  await press('End partition m3 (size 1)')
  await sees('#quorum', 'can lose 1 machine')

  await press('Share or save')
  const hash = await page.locator('#hash').innerText()
  const link = await page.getByLabel('Link', { exact: true }).inputValue()
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link').press('Enter')])
  await download.saveAs(`${directory}/${download.suggestedFilename()}`)
  const advice = await page.locator('dialog code', { hasText: 'skedia replay' }).innerText()
  t.match(skedia(...advice.split(' ').slice(1)), {
    status: 0,
    stdout: new RegExp(
      `Scaled Deployment web to 5[^]*the same events, with the trace hash ${hash}\n ✓ Linearizable`,
    ),
  })
  // As when the link is pasted into the tab that already shows the page.
  await page.goto(link)
  await sees('#notice', `Every event was the same: the trace hash is ${hash}`)
})

t.test('a link is not trusted, and one from another release says so', { timeout }, async (t) => {
  const markup = '<img src=x onerror=alert(1)>'
  const yaml = `{ apiVersion: v1, kind: ConfigMap, metadata: { name: "${markup}\\e[2J" } }`
  const actions = [
    { atUs: 300_000, type: 'apply', yaml },
    { atUs: 300_000, type: 'command', command: { action: 'kill', target: markup } },
  ] as const
  const run: SavedRun = {
    playground: 1,
    release: markup,
    seed: 1,
    machines: 3,
    actions,
    endUs: 400_000,
    traceHash: '00000000',
  }
  await open(fragmentOf(run))
  await sees('#notice', `This link is from Skedia ${markup}`)
  await sees('#notice', 'The same actions gave other events')
  await sees('#story', `cannot apply ConfigMap ${markup}`)
  t.equal(await page.locator('img').count(), 0)
  writeFileSync(`${directory}/old.json`, JSON.stringify(run))
  const replayed = skedia('replay', 'old.json')
  t.match(replayed, { stdout: /other events than the page/, stderr: /saved by Skedia <img/ })
  t.notOk(replayed.stdout.includes('\x1b'))
  writeFileSync(`${directory}/old.json`, JSON.stringify(run).slice(0, -9))
  t.match(skedia('replay', 'old.json'), { status: 64, stderr: /damaged or incomplete/ })
  await open(`#run=${'A'.repeat(800_000)}`)
  await sees('#notice', 'This link cannot be replayed: it is larger than 512 KiB')
})

t.test('generated runs have the same trace hash in Node, Chromium and Firefox', { timeout }, async (t) => {
  const count = runs(1)
  const plans = [
    ...(await fc.sample(generatedPlans(3, 16), { numRuns: 2 * count })),
    ...(await fc.sample(generatedPlans(5, 10), { numRuns: count })),
  ]
  const saved: SavedRun[] = []
  for (const plan of plans) saved.push(await runPlan(plan))
  const sameAs = ({ traceHash }: SavedRun) => `Every event was the same: the trace hash is ${traceHash}`
  for (const run of saved) {
    await open(fragmentOf(run))
    t.match(await page.locator('#notice').innerText(), sameAs(run), 'Chromium', { run: JSON.stringify(run) })
  }
  await t.test('Firefox', { timeout }, async (t) => {
    const path = findFirefox()
    if (path === undefined) return skip(t, 'needs Firefox')
    const firefox = await launchFirefox(path)
    t.teardown(() => firefox.close())
    for (const run of saved) t.match(await firefox.textAt(url + fragmentOf(run), '#notice'), sameAs(run))
  })
})

t.test('the page has had no error, and has made no request', async (t) => {
  t.same(
    problems.filter((problem) => problem !== url && !problem.startsWith('blob:')),
    [],
  )
})
