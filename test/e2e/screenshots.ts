/** Records the pictures of `docs/images/` while a browser test runs. */
import type { Page } from 'playwright-core'

/** If `SKEDIA_SCREENSHOTS` names a directory, saves the window there as `NAME-dark.png` and `NAME.png`. */
export async function saveScreenshots(page: Page, name: string): Promise<void> {
  const directory = process.env['SKEDIA_SCREENSHOTS']
  if (!directory) return
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme })
    await page.screenshot({ path: `${directory}/${name}${colorScheme === 'dark' ? '-dark' : ''}.png` })
  }
}
