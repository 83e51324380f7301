/**
 * Follows the README from `npm start` to the end of the election, and asserts the sentences that a new user
 * reads. With `SKEDIA_SCREENSHOTS=DIR`, it saves the pictures of the dashboard in both themes.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import t from 'tap'
import { openPage, requireChromium } from '../../cluster/dashboard/testing/browser.ts'
import { overprintedLabels } from '../../cluster/dashboard/testing/chromium.ts'
import { defined } from '../../lib/platform/assert.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import { testTimeoutMs as timeout } from './cluster.ts'
import { saveScreenshots } from './screenshots.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')
requireChromium()
t.setTimeout(timeout)

const home = mkdtempSync(`${tmpdir()}/skedia-elections-`)
const env = { ...process.env, XDG_STATE_HOME: home, SKEDIA_NO_APT: '1', npm_config_update_notifier: 'false' }
// The flags keep the test from changing the host's network, and from taking another test's ports.
const up = spawn('npm', 'start -- --runtime fake --timeout 180 --base-port 17200'.split(' '), {
  stdio: ['ignore', 'pipe', 'inherit'],
  detached: true,
  env,
})
const exited = once(up, 'close')
let terminal = ''
up.stdout.setEncoding('utf8').on('data', (text) => (terminal += text))
t.teardown(async () => {
  // Like Ctrl-C, this reaches npm and its children.
  process.kill(-defined(up.pid, 'the pid of npm'), 'SIGINT')
  await exited
  rmSync(home, { recursive: true })
})

/** Runs the README's first command that begins with these words. */
async function followReadme(words: string): Promise<string> {
  const command = new RegExp(`npx skedia (${words}[\\w -]*)`).exec(readFileSync('README.md', 'utf8'))?.[1]
  const args = ['bin/skedia.js', ...defined(command, `${words} in the README`).trim().split(' ')]
  return (await promisify(execFile)(process.execPath, args, { env })).stdout
}

async function printed(pattern: RegExp, from = 0): Promise<readonly string[]> {
  const signal = AbortSignal.timeout(180_000)
  while (!pattern.test(terminal.slice(from)))
    await once(up.stdout, 'data', { signal }).catch(() =>
      Promise.reject(new Error(`no ${pattern} in:\n${terminal}`)),
    )
  return pattern.exec(terminal.slice(from)) ?? []
}

const [link = '', origin, token] = await printed(/(http:\S+)\/#token=(\S+)/)

/** Calls a route of the supervisor. The routes used here do not start the dashboard's observer. */
async function call<T>(route: string, body?: object): Promise<T> {
  const headers = { authorization: `Bearer ${token}` }
  const response = await fetch(`${origin}/${route}`, {
    headers,
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  if (!response.ok) throw new Error(await response.text())
  return JSON.parse(await response.text())
}

/** The number of the machine that last led the store, or a Lease. */
async function leaderOf(letter: string): Promise<string | undefined> {
  const { events } = await call<Trace>('trace')
  const wins = events.filter((event) =>
    event.type === 'raft'
      ? event.reasons.includes('won')
      : event.type === 'lease' && event.step === 'acquired',
  )
  return wins.findLast(({ process }) => process.startsWith(letter))?.process.slice(1)
}

const victim = await leaderOf('m')
let transcript = ''

void t.test(
  'the terminal reports the three elections after a machine has lost power',
  { timeout },
  async (t) => {
    // Pause all other candidates, so that both Leases move to the machine of the store's leader.
    const rivals = ['s1', 's2', 's3', 'c1', 'c2', 'c3'].filter((name) => name[1] !== victim)
    await Promise.all(rivals.map((target) => call('command', { action: 'pause', target })))
    for (const letter of 'sc')
      if ((await leaderOf(letter)) !== victim) await printed(new RegExp(`${letter}${victim} took over`))
    await call('command', { action: 'heal-all' })
    const from = terminal.length
    transcript = await followReadme('kill leader')
    t.match(transcript, `00.000  n${victim} lost power, with its control plane and pods`)
    t.match(
      transcript,
      /store writes resumed +m\d leads term.*✓ failover \d+ ms · \d+ writes? delayed · 0 lost/s,
    )
    for (const letter of 'msc')
      t.ok(await printed(new RegExp(`took over from ${letter}${victim} in .*detection .*election`), from))
  },
)

void t.test('a dashboard that is opened afterwards steps through all of them', { timeout }, async (t) => {
  const { page, problems, close } = await openPage()
  t.teardown(close)
  t.equal((await followReadme('dashboard')).trim(), link)
  await page.goto(link)
  const [, figure, cost] = /failover (\d+ ms) · (.* 0 lost)/.exec(transcript) ?? []
  t.equal(await page.textContent('#failover .figure'), figure)
  t.match(await page.textContent('#failover .cost'), cost)
  t.match(await page.locator('#store .actions button').allTextContents(), ['Kill', 'Power off'])
  await page.getByText(`Active faults: n${victim} without power.`).waitFor()
  await saveScreenshots(page, 'dashboard')
  await page
    .locator('#nodes')
    .getByRole('button', { name: `n${victim}`, exact: true })
    .click()
  t.same(await page.locator('dialog .actions button:enabled').allTextContents(), ['Start'])
  await page.keyboard.press('Escape')
  await page
    .locator('.failovers button', { hasText: `m${victim} →` })
    .first()
    .click()
  t.match(
    await page.textContent('.sentence'),
    new RegExp(`^Fault: n${victim} has no power\\. .* are killed\\.$`),
  )
  t.notMatch(await page.getByLabel('Members').textContent(), 'Old state')
  await saveScreenshots(page, 'power-off')
  await page.getByText('The panels show the present').waitFor()
  t.same(await page.locator('.chart .machine').allTextContents(), ['machine n1', 'machine n2', 'machine n3'])
  let story = ''
  const overprinted: string[] = []
  for (let isLast = false; !isLast; await page.keyboard.press('ArrowRight')) {
    const sentence = `${await page.textContent('.sentence')}`
    if (sentence.includes('would vote for it') && !story.includes('would vote for it')) {
      t.match(await page.locator('.arrow.current.lost').allTextContents(), [
        `→ m${victim}: pre-vote? (never arrived)`,
      ])
      t.match(await page.textContent(`[data-member=m${victim}]`), /down.*Its log as leader had at least/)
    }
    if (sentence.includes('becomes the leader')) await saveScreenshots(page, 'election')
    overprinted.push(...(await overprintedLabels(page)))
    story += `${sentence}\n`
    isLast = await page.getByLabel('Next step').isDisabled()
  }
  t.match(story, /has no power.*would vote for it.*votes for m\d in term.*becomes the leader.*first commit/s)
  for (const letter of 'sc')
    t.match(
      story,
      new RegExp(
        `${letter}\\d claims the Lease.*${letter}\\d holds the Lease.*${letter}\\d's caches have caught up`,
        's',
      ),
    )
  t.notMatch(story, /paused|frozen|\n\w+ is killed/)
  t.same(overprinted, [])
  t.match(story, /first fenced write is applied/)
  t.same(problems, [])
})

void t.test('a takeover is recorded as an Event', { timeout }, async (t) => {
  const args = [
    `--kubeconfig=${home}/skedia/skedia/kubeconfig`,
    `--cache-dir=${home}`,
    'get',
    'events',
    '--namespace=kube-system',
  ]
  const holder = await leaderOf('s')
  const { stdout } = await promisify(execFile)('kubectl', args)
  t.match(stdout, new RegExp(`Normal +LeaderElection +lease/kube-scheduler +s${holder} became leader`))
})

void t.test('the terminal reports a lost and a regained quorum', { timeout }, async (t) => {
  const from = terminal.length
  const target = `m${await leaderOf('m')}`
  await call('command', { action: 'power-off', target })
  t.ok(await printed(/✗ .* quorum lost/, from))
  await call('command', { action: 'start', target })
  t.ok(await printed(/✓ .* quorum regained, and m\d is the leader/, from))
  t.ok(await printed(/store: m\d .* \(no quorum /, from))
})
