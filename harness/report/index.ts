/** The entry point for commands that print, save and load runs. */
export type { Run } from '../history/run.ts'
export { Progress } from './progress.ts'
export { changeOfVerdict, replayRun } from './replay.ts'
export { RunDirectoryError, readRun, writeRun } from './run-directory.ts'
export { countOutcomes, describeInjection, timedLine, verdictText } from './run-text.ts'
export { stepsText } from './run-trace.ts'
