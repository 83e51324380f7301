/** Runs inside a mutant's worker, and ends it if a seed does not. */
import { Worker } from 'node:worker_threads'

/** Ends a worker in an endless loop. The simulation yields to the event loop every few hundred events. */
export const hangSignal = 'SIGALRM'
const blockedCpuMsMax = 10_000

/** Ends a worker whose time is up in the middle of a seed, which a mutant can make arbitrarily long. */
export const overtimeSignal = 'SIGVTALRM'

/** Runs in another thread, because this one may never yield again. */
export function startWatchdog(cpuMsMax: number): void {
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
