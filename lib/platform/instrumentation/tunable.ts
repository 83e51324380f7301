/**
 * Limits that the simulation may lower. A buffer of production size never fills in a run of a few seconds, so
 * the code that handles a full one would never run (FoundationDB calls such limits knobs).
 *
 *     const batchBytesMax = tunable('store batch bytes', 1024 * 1024, [1, 500])
 *     if (bytes >= batchBytesMax()) flush()
 *
 * The system must be correct with every listed value. Limits that users configure do not belong here.
 */

/** Returns one of `small`, or undefined for the production value. Must be constant for each name. */
export type ChooseLimit = (name: string, small: readonly number[]) => number | undefined

let choose: ChooseLimit | undefined

export function tunable(name: string, production: number, small: readonly number[]): () => number {
  return () => (choose === undefined ? production : (choose(name, small) ?? production))
}

/** Affects the whole process, so only a simulation that has the process to itself may call this. */
export function overrideTunables(chooser: ChooseLimit | undefined): void {
  choose = chooser
}
