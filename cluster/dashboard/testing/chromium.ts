/** Launches the system's Chromium in headless mode. */
import { existsSync } from 'node:fs'
import { chromium, type Page } from 'playwright-core'

const candidates = [
  '/usr/bin/chromium-browser',
  '/usr/bin/chromium',
  '/usr/bin/google-chrome',
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
]

export interface OpenPage {
  readonly page: Page
  /** Uncaught errors, Content Security Policy violations, and requests to other hosts. */
  readonly problems: readonly string[]
  close(): Promise<void>
}

export function findChromium(): string | undefined {
  return candidates.find((path) => existsSync(path))
}

export async function launchPage(executablePath = findChromium()): Promise<OpenPage> {
  if (executablePath === undefined) throw new Error(`Chromium is at none of ${candidates.join(', ')}`)
  const args = [
    '--disable-gpu',
    '--disable-quic',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    '--no-proxy-server',
    '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
  ]
  const browser = await chromium.launch({ executablePath, args })
  const page = await browser.newPage({ viewport: { width: 1280, height: 830 }, reducedMotion: 'reduce' })
  page.setDefaultTimeout(60_000)
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(error.stack ?? error.message))
  page.on(
    'console',
    (message) => message.text().includes('Content Security Policy') && problems.push(message.text()),
  )
  page.on(
    'request',
    (request) => request.url().startsWith('http://127.0.0.1:') || problems.push(request.url()),
  )
  return { page, problems, close: () => browser.close() }
}

/** The pairs of texts in the page's charts that overlap. */
export function overprintedLabels(page: Page): Promise<readonly string[]> {
  return page.evaluate(`[...document.querySelectorAll('.chart text')]
    .map((text) => [text.textContent, text.getBoundingClientRect()])
    .flatMap(([text, a], index, all) => all.slice(0, index)
      .filter(([, b]) => a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom)
      .map(([other]) => text + ' over ' + other))`)
}
