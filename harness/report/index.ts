/** The entry point for commands that print, save and load runs. */
export type { Run } from '../checkers/run.ts'
export { ProgressLine } from './progress.ts'
export { RunDirectoryError, readRun, writeRun } from './run-directory.ts'
export { countOutcomes, describeInjection, timedLine, verdictText } from './run-text.ts'
export { stepsText } from './run-trace.ts'
export { models } from '../checkers/models/catalog.ts'
export type { AnyModel } from '../checkers/models/model.ts'
export { isAccepted, isFromCatalog } from '../checkers/check-model.ts'
export {
  HistoryExceedsHeap,
  type HistoryFile,
  historyPathOf,
  loadHistory,
  parseValue,
} from '../history/history-file.ts'
export type { JepsenFields } from '../history/jepsen-events.ts'
export { type JepsenKeySource, keySources } from '../history/jepsen-keys.ts'
export { adviceOnWorkload } from '../history/other-workloads.ts'
export { isNamedLock, withUnusedValues } from '../history/unused-fields.ts'
export { notesOnFile, runOfFile, runOfUnreadFile } from './file-run.ts'
export { withTerminalProgress } from './terminal-progress.ts'
