/** Opens the dashboard link, takes the tour, inspects pods and exports a bug report. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { openPage, requireChromium } from '../../cluster/dashboard/testing/browser.ts'
import { E2eCluster, testTimeoutMs as timeout } from './cluster.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

requireChromium()

t.setTimeout(timeout)
const cluster = new E2eCluster('dashboard', 17_000)
t.teardown(() => cluster.purge())
const ready = await cluster.create('--runtime', 'fake', '--apiservers', '1')
const link = (await cluster.mustSkedia('dashboard')).trim()
const [origin = '', token = ''] = link.split('/#token=')
const { page, problems, close } = await openPage()
t.teardown(close)

const sees = (where: string, hasText: string | RegExp) => page.locator(where, { hasText }).waitFor()
const press = (name: string) => page.getByRole('button', { name, exact: true }).first().click()

void t.test('only the link with its token shows the cluster', { timeout }, async (t) => {
  t.match(ready, { dashboard: link })
  const headers = { authorization: `Bearer ${token}` }
  const command = async (body: unknown, more = {}) =>
    (
      await fetch(`${origin}/command`, {
        method: 'POST',
        headers: { ...headers, ...more },
        body: JSON.stringify(body),
      })
    ).status
  t.equal(await command({ action: 'heal-all' }, { origin: 'null' }), 403)
  t.equal(await command({ action: 'kill' }), 400)
  t.equal(await command({ action: 'kill', target: 'm9' }), 409)
  await page.goto(origin)
  await sees('.splash', 'no valid token')
  await page.goto(link)
  await sees('#processes', 'cache current')
  await sees('#quorum', 'can lose 1')
})

void t.test('the tour waits for the kill, and the failover loses nothing', { timeout }, async (t) => {
  for (const name of ['Take the tour', 'Next', 'Next']) await press(name)
  t.ok(await page.getByText('Your turn').isDisabled())
  await press('Kill')
  await sees('.tour', /The others elected m\d.* 0 lost/)
  t.equal((await cluster.status()).members.filter(({ role }) => role === 'down').length, 1)
  for (const name of ['Next', 'Heal everything', 'Done']) await press(name)
})

void t.test('link and disk faults are injected and removed', { timeout }, async (t) => {
  await page.getByLabel('Cut the link between m1 and m2').press('Enter')
  await sees('#story', 'between m1 and m2 was cut')
  await page.keyboard.type('3s')
  await sees('#story', 'm3 was slowed down')
  t.match((await cluster.skedia('status')).stdout, /m1→m2 m2→m1[^]*disk of m3[^]*skedia heal m3 --name/)
  await page.keyboard.type('h')
  await sees('#story', 'm3 is fast again')
  await sees('#quorum', 'can lose 1')
  await sees('#lamp', 'Linearizable so far')
  t.match(await cluster.mustSkedia('top'), /last failover .* 0 lost[^]*m1 and m2 works again/)
})

void t.test('an unschedulable pod shows the reason', { timeout }, async (t) => {
  const overrides = '--overrides={"spec":{"nodeSelector":{"disk":"none"}}}'
  const args = ['run', 'picky', '--image=web', '--env=PASSWORD=swordfish', overrides]
  t.match(await cluster.run('kubectl', args), { code: 0 })
  await page.getByText('Problems').click()
  await sees('#objects', 'nodes are available')
  await press('picky')
  await sees('dialog', 'FailedScheduling')
  t.same(problems, [])
})

void t.test('a bug report has status and logs, but no secrets', { timeout }, async (t) => {
  const archive = `${cluster.dir}/run/report.tar.gz`
  await cluster.mustSkedia('export', archive)
  const { stdout: text } = await cluster.run('tar', ['-xzOf', archive])
  for (const part of ['toleratesLosing', 'skedia_raft_term', 'picky', '#token=REDACTED'])
    t.ok(text.includes(part), part)
  const clusterToken: string = JSON.parse(readFileSync(`${cluster.dir}/cluster.json`, 'utf8')).token
  t.same(
    [token, clusterToken, 'PRIVATE KEY', 'swordfish'].filter((secret) => text.includes(secret)),
    [],
  )
})

void t.test('an open page reports that the cluster has stopped', { timeout }, async (t) => {
  await cluster.purge()
  t.match(await page.textContent('.notice'), 'is not responding')
})
