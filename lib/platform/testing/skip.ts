/** Reporting of tests that are not run. */
import type { Test } from 'tap'

/**
 * The options of a test that is too slow for CI, but shares its setup with others. It runs in
 * `npm run nightly`, and whenever its file is run by name.
 */
export const nightly: { readonly skip: string | false } = {
  skip: process.env['SKEDIA_TEST_SKIP_NIGHTLY'] === 'true' && 'left to npm run nightly',
}

/**
 * Marks `t` as skipped; the caller then returns. `reason` names what is missing, such as "needs root". In CI
 * a skip fails the run unless `tools/runner/verdict.ts` expects it.
 */
export function skip(t: Pick<Test, 'pass'>, reason: string): void {
  t.pass('not run', { skip: reason.replace(/\s+/g, ' ') })
}

/** Skips a file whose setup runs at the top level, and exits. Call it before anything is started. */
export function skipFile(t: Pick<Test, 'pass' | 'end'>, reason: string): never {
  skip(t, reason)
  t.end()
  process.exit(0)
}
