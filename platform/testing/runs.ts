/**
 * How often a property is tried. `npm test -- --times 30` looks thirty times as long for a counterexample:
 * what happens once in ten thousand runs would else turn up in somebody's unrelated change.
 */
const times = Number(process.env['SKEDIA_TEST_TIMES'] ?? 1)

/** `usual` runs, times what was asked for. */
export function runs(usual: number): number {
  return usual * times
}
