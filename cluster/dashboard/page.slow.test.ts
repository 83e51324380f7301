/**
 * Tests the built page in Chromium with fixture data. `test/e2e/dashboard.e2e.test.ts` uses a real
 * cluster.
 */
import t from 'tap'
import type { DashboardCommand } from './protocol.ts'
import { openPage } from './testing/browser.ts'
import { testFrameAt, objectsWith } from './testing/fixtures.ts'
import { serveFixtures } from './testing/fake-server.ts'

const timeout = 200_000
t.setTimeout(timeout)
const server = await serveFixtures(
  Array.from({ length: 110 }, (_, tick) => testFrameAt(tick)),
  objectsWith(2_000),
)
const { page, problems, close } = await openPage()
t.teardown(() => close().then(() => server.close()))
await page.goto(server.url)
await page.locator('#failover', { hasText: '500 ms' }).waitFor()

async function commandsOf(act: () => Promise<void>): Promise<readonly DashboardCommand[]> {
  await Promise.all([page.waitForResponse('**/command'), act()])
  return server.commands.splice(0)
}

void t.test('keyboard shortcuts and dragging across a link send commands', { timeout }, async (t) => {
  t.same(await commandsOf(() => page.keyboard.type('3s')), [{ action: 'slow-disk', target: 'm3' }])
  t.same(
    await commandsOf(() => page.keyboard.type('1kr')),
    [{ action: 'start', target: 'm1' }],
    'a member that is down cannot be killed',
  )
  const link = page.getByLabel('Cut the link between m2 and m3')
  const cut = [{ action: 'cut-link', target: 'm2', peer: 'm3' }]
  t.same(await commandsOf(() => link.press('Enter')), cut)
  const { x = 0, y = 0, width = 0 } = (await link.boundingBox()) ?? {}
  await page.mouse.move(x + width / 2, y - 20)
  await page.mouse.down()
  await page.mouse.move(x + width / 2, y + 40)
  t.same(await commandsOf(() => page.mouse.up()), [{ action: 'cut-links', links: [['m2', 'm3']] }])
})

void t.test('there is one selection, and the keys act on it', { timeout }, async (t) => {
  await page.locator('#processes button', { hasText: 's2' }).click()
  t.same(await commandsOf(() => page.keyboard.press('p')), [{ action: 'pause', target: 's2' }])
  t.equal(await page.locator(':is(#store, #processes) [aria-pressed=true]').count(), 1)
})

void t.test('what cannot be current is marked as old', { timeout }, async (t) => {
  t.match(await page.locator('#log tr.old').allTextContents(), [/^m1.*last seen/])
  server.publish({ ...testFrameAt(109), leader: null })
  t.match(await page.textContent('#nodes:has(.old) .hint'), 'Old state')
  t.equal(await page.locator('.nodes .pod.good:not(.old *)').count(), 0)
  server.publish(testFrameAt(109))
  await page.locator('#nodes .old').waitFor({ state: 'detached' })
})

void t.test('clicking an event seeks to it', { timeout }, async (t) => {
  await page.getByText('m1 was killed.').click()
  t.match(await page.textContent('#quorum'), 'No leader')
  await page.keyboard.press(',')
  t.match(await page.textContent('#quorum'), 'Leader m1')
  await page.getByText('back to live').click()
  t.match(await page.textContent('#quorum'), 'Leader m2')
})

void t.test('2,000 pods need few elements, and a failing one is two clicks away', { timeout }, async (t) => {
  t.ok((await page.locator('*').count()) < 1_000)
  await page.getByText('Problems').click()
  await page.getByLabel('Filter').pressSequentially('k')
  await page.getByText('web-1007').click()
  t.equal(await page.textContent('dialog pre'), '<b>web-1007</b> says hello')
  t.match(await page.textContent('dialog'), 'exited with code 1')
  t.same(server.commands, [], 'typing into the filter kills nothing')
  await Promise.all([page.waitForResponse(/command/), page.click('dialog button.danger')])
  t.match(server.commands.splice(0), [{ action: 'kill', target: /^pod\/.+\/web-1007$/ }])
  await page.keyboard.press('Escape')
})

void t.test('a violation turns the indicator red', { timeout }, async (t) => {
  server.publish({ ...testFrameAt(110), verdict: { checked: 1, undecided: 0, violation: 'a stale read' } })
  t.match(await page.textContent('#lamp .bad'), 'Not linearizable')
})

void t.test('processes are grouped by machine, and the header counts machines', { timeout }, async (t) => {
  const machines = [1, 2].map((number) => ({
    ...{ address: '127.0.0.1', role: 'control-plane', state: 'up' },
    node: `n${number}`,
    processes: [`m${number}`, `a${number}`],
  }))
  server.publish({ ...testFrameAt(111), machines, hasLocalMachines: true, toleratesLosingMachines: 0 })
  t.match(
    await page.locator('#processes dl > div', { hasText: 'machine n2' }).textContent(),
    /m2.*leader.*a2/,
  )
  t.match(await page.textContent('#quorum'), 'cannot lose a machine')
  await page.keyboard.press('l')
  t.match(await page.locator('#store .actions button').allTextContents(), ['Kill', 'Power off'])
  t.same(await commandsOf(() => page.keyboard.press('o')), [{ action: 'power-off', target: 'm2' }])
})

void t.test('the page fits a phone, hides its token and contacts no other host', { timeout }, async (t) => {
  await page.setViewportSize({ width: 360, height: 740 })
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360)
  t.notMatch(page.url(), 'token')
  t.same(problems, [])
})

void t.test('a hidden tab disconnects, and reconnects when it becomes visible', { timeout }, async (t) => {
  const setHidden = (isHidden: boolean) =>
    page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))`)
  await page.clock.install()
  await setHidden(true)
  const disconnect = page.waitForEvent('requestfailed', (request) => request.url().endsWith('/events'))
  await Promise.all([disconnect, page.clock.fastForward(61_000)])
  const [response] = await Promise.all([page.waitForResponse('**/events'), setHidden(false)])
  t.equal(response.status(), 200)
})
