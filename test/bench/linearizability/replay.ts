/**
 * The CPU time and the memory of `skedia replay` on a million operations, including the file and the report.
 */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { bin, printRow } from '../driver.ts'

const count = 1_000_000
const clients = 50
const peakMiBMax = 1024
const reportUsage = `process.on('exit', () => console.error(JSON.stringify(process.resourceUsage())))`

/** Each value is written once and then read, and each operation overlaps those of all other clients. */
const formats: Readonly<Record<string, (at: number) => string>> = {
  JSON: (at) =>
    JSON.stringify({
      client: `c${at % clients}`,
      type: at % 2 ? 'read' : 'write',
      value: at >> 1,
      callMs: at,
      returnMs: at + clients - 1,
    }),
  "Jepsen's EDN": (at) => {
    const event = (type: string, id: number): string =>
      `{:time ${at * 1_000_003}, :type :${type}, :process ${id % clients}, :f :${id % 2 ? 'read' : 'write'}, :value ${id >> 1}}`
    return at < clients ? event('invoke', at) : `${event('ok', at - clients)}\n${event('invoke', at)}`
  },
}

export function benchReplay(directory: string, only: RegExp): void {
  for (const [format, lineOf] of Object.entries(formats)) {
    const label = `replay: ${count} operations in ${format}`
    if (!only.test(label)) continue
    writeFileSync(`${directory}/history`, Array.from({ length: count }, (_, at) => lineOf(at)).join('\n'))
    const flags = ['--import', `data:text/javascript,${encodeURIComponent(reportUsage)}`]
    const { status, stderr } = spawnSync(
      process.execPath,
      [...flags, bin, 'replay', 'history', '--model', 'register'],
      {
        cwd: directory,
        encoding: 'utf8',
      },
    )
    if (status !== 0) throw new Error(`${label} exited with ${status}: ${stderr}`)
    const usage: NodeJS.ResourceUsage = JSON.parse(stderr.trim().split('\n').at(-1) ?? '')
    const cpuMs = (usage.userCPUTime + usage.systemCPUTime) / 1000
    const peakMiB = usage.maxRSS / 1024
    if (peakMiB > peakMiBMax) process.exitCode = 1
    printRow([label, `${Math.round(cpuMs)} ms, ${Math.round(peakMiB)} MiB`, '', ''])
  }
}
