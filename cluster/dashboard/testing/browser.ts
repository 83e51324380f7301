/** Opens Chromium for one test file, or skips the file if it is not installed. */
import t from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { findChromium, launchPage, type OpenPage } from './chromium.ts'

/** Returns the path of Chromium. */
export function requireChromium(): string {
  return findChromium() ?? skipFile(t, 'needs Chromium')
}

export function openPage(): Promise<OpenPage> {
  return launchPage(requireChromium())
}
