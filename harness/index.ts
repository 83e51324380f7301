/** The front door of the harness, for `cli/`. */
export { checkLinearizable } from './checkers/linearizable.ts'
export { steps } from './history/history.ts'
export { Recorder } from './history/recorder.ts'
export { StoreSession } from './history/store-session.ts'
