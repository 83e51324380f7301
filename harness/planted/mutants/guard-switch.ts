/**
 * Runs inside a worker: activates one mutant, records which way each guard went, and detects endless loops.
 */
import { writeFileSync } from 'node:fs'
import { Worker } from 'node:worker_threads'

export interface Switch {
  readonly guardCount: number
  readonly mutant?: {
    readonly number: number
    readonly values: readonly [boolean, boolean]
    readonly cpuMsMax: number
  }
  /** Receives one byte per guard: bit 0 if its condition was ever false, and bit 1 if it was ever true. */
  readonly surveyPath?: string
}

export const hangExitCode = 70
/**
 * The simulation yields to the real event loop every few hundred events, after far fewer guards than this.
 */
const guardsPerTurnMax = 30_000_000

/** Ends a worker whose endless loop passes no guard. */
export const hangSignal = 'SIGALRM'
const blockedCpuMsMax = 10_000

/** Ends a worker whose time is up in the middle of a seed, which a mutant can make arbitrarily long. */
export const overtimeSignal = 'SIGVTALRM'

export function installSwitch({ guardCount, mutant, surveyPath }: Switch): void {
  const seen = new Uint8Array(guardCount)
  let left = guardsPerTurnMax
  setInterval(() => (left = guardsPerTurnMax), 100).unref()
  if (mutant) startWatchdog(mutant.cpuMsMax)
  if (surveyPath) process.on('exit', () => writeFileSync(surveyPath, seen))
  const guard = (number: number, condition: unknown): unknown => {
    left -= 1
    if (left < 0) process.exit(hangExitCode)
    seen[number] = (seen[number] ?? 0) | (condition ? 2 : 1)
    return number === mutant?.number ? mutant.values[condition ? 1 : 0] : condition
  }
  Object.assign(globalThis, { guard })
}

/** Runs in another thread, because this one may never yield again. */
function startWatchdog(cpuMsMax: number): void {
  const turns = new Int32Array(new SharedArrayBuffer(4))
  setInterval(() => Atomics.add(turns, 0, 1), 100).unref()
  const source = `
    const turns = require('node:worker_threads').workerData
    let last = { turn: -1 }
    setInterval(() => {
      const now = { turn: Atomics.load(turns, 0), cpuMs: process.cpuUsage().user / 1000 }
      if (now.cpuMs > ${cpuMsMax + blockedCpuMsMax}) process.kill(process.pid, '${overtimeSignal}')
      if (now.turn !== last.turn) last = now
      else if (now.cpuMs - last.cpuMs > ${blockedCpuMsMax}) process.kill(process.pid, '${hangSignal}')
    }, 500)`
  new Worker(source, { eval: true, workerData: turns, execArgv: [] }).unref()
}
