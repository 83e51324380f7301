import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { openPage, requireChromium } from '../../dashboard/testing/browser.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import { writeRun } from './run-directory.ts'
import { markupValue, staleRun } from './stale-run.fixture.ts'

requireChromium()

t.test('a browser opens the report from disk and shows what went wrong', async (t) => {
  const runs = mkdtempSync(`${tmpdir()}/skedia runs-`)
  const browser = await openPage()
  t.teardown(async () => {
    await browser.close()
    rmSync(runs, { recursive: true })
  })
  const directory = writeRun(createNodeFiles(), runs, 'one', staleRun())
  const { page } = browser
  const requests: string[] = []
  page.on('request', (request) => requests.push(request.url()))
  await page.goto(`file://${runs}/latest/report.html`)
  const texts = (selector: string) => page.locator(selector).allTextContents()
  t.same(await texts('h1'), ['✗ violated'])
  t.match(await texts('#commands'), [`skedia replay '${directory}'`])
  t.same(await texts('#overview [data-lane=m2] .bar text'), ['t1 follower', 't2 leader'])
  t.same(await texts('#overview .fault text'), ['partition m1'])
  t.match(await texts('#operations svg .conflict title'), [markupValue, 'c4@m1 get r/1 → ok [r/1=v49@51]'])
  t.same(await texts('#state table:first-of-type td:nth-child(2)'), ['leader', 'leader'])
  await page.locator('#operations svg .conflict rect').first().click()
  await page.locator('tr:has(:target) mark').waitFor()
  t.equal(requests.length, 1, 'markup in values and logs loads no resource')
})
