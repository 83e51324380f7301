/**
 * The number of runs of a property test. `npm test -- --times 30` multiplies it by 30, to find rare
 * counterexamples before they fail an unrelated change.
 */
const times = Number(process.env['SKEDIA_TEST_TIMES'] ?? 1)

/** `usual` multiplied by `--times`. */
export function runs(usual: number): number {
  return usual * times
}
