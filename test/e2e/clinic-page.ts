/** Reads clinic's reports as a user sees them, with their default filters. */
import { pathToFileURL } from 'node:url'
import { launchPage } from '../../cluster/dashboard/testing/chromium.ts'

const rankedCount = 20

/** The hottest frames of a flame graph or a heap profile, one on each line; or the headline of doctor. */
export async function shownBy(reportPath: string): Promise<string> {
  const { page, problems, close } = await launchPage()
  try {
    await page.goto(pathToFileURL(reportPath).href)
    const lines: string[] = []
    if (reportPath.endsWith('doctor.html')) {
      lines.push(await page.innerText('#alert .summary .title'))
    } else {
      await page.locator('.frame-info .frame-path', { hasText: /\w/ }).waitFor()
      while (lines.length < rankedCount) {
        lines.push((await page.innerText('.frame-info')).replace(/\s+/g, ' '))
        await page.locator('button.hotness-selector', { hasText: /next/i }).click()
      }
    }
    const failures = problems.filter((problem) => !problem.startsWith('file:'))
    if (failures.length > 0)
      throw new Error(`${reportPath} failed or loaded something: ${failures.join(', ')}`)
    return lines.join('\n')
  } finally {
    await close()
  }
}
