/**
 * The number of runs and the seed of property tests. `npm test` fixes the seed, so that its result depends
 * only on the commit. `--times 30` and the nightly run search with random seeds.
 */
import * as fc from 'fast-check'

const times = Number(process.env['SKEDIA_TEST_TIMES'] ?? 1)

/** Returns `usual` multiplied by `--times`, and fixes fast-check's seed unless that is above 1. */
export function runs(usual: number): number {
  if (times === 1) fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: 1 })
  return usual * times
}
