/** A program that writes to real storage, and the check of what must survive its power cut. */
export interface PowerCutWorkload {
  /** Calls `report` whenever something has been promised to be durable. */
  run(directory: string, seed: bigint, report: (line: string) => void): Promise<void>
  /** Recovers from `directory`, given the lines that were reported until then. Returns any problem. */
  check(directory: string, seed: bigint, reported: readonly string[]): Promise<string | undefined>
}

/** The numbers in the last line that begins with `word`. */
export function lastReport(reported: readonly string[], word: string): readonly number[] {
  const line = reported.findLast((each) => each.startsWith(`${word} `))
  return line?.split(' ').slice(1).map(Number) ?? []
}
