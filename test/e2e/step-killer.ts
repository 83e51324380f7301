/**
 * Kills the process that runs an operation, after a chosen step has taken effect and before the journal
 * records it. It works by a preloaded script, so Skedia has no test hook for it.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { ProcessError } from '../../lib/platform/processes.ts'

const script = `const fs = require('node:fs'), rename = fs.renameSync, armed = __dirname + '/armed'
fs.renameSync = (from, to) => {
  if (String(to).endsWith('/operations.json') && fs.existsSync(armed)) {
    const left = Number(fs.readFileSync(armed, 'utf8')) - 1
    if (left > 0) fs.writeFileSync(armed, String(left))
    else {
      fs.rmSync(armed)
      process.kill(process.pid, 'SIGKILL')
    }
  }
  return rename(from, to)
}`

export class StepKiller {
  /** The value of `NODE_OPTIONS` for the cluster's processes. */
  readonly nodeOptions: string
  readonly #armed: string

  constructor(directory: string) {
    writeFileSync(`${directory}/step-killer.cjs`, script)
    this.nodeOptions = `--require "${directory}/step-killer.cjs"`
    this.#armed = `${directory}/armed`
  }

  /** Runs `action`, and kills at its `count`th write of a journal. False if it made fewer. */
  async during(count: number, action: () => Promise<unknown>): Promise<boolean> {
    writeFileSync(this.#armed, String(count))
    try {
      await action()
      return this.hasKilled
    } catch (error) {
      // The killed process was the command itself.
      if (this.hasKilled && error instanceof ProcessError && error.result?.signal === 'SIGKILL') return true
      throw error
    } finally {
      rmSync(this.#armed, { force: true })
    }
  }

  get hasKilled(): boolean {
    return !existsSync(this.#armed)
  }
}
