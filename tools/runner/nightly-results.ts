/** Each long test's latest result and commit, so that `npm run nightly -- --resume` can go on from there. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobVerdict } from './verdict.ts'

export const resultsPath = '.tap/nightly.json'

interface NightlyResult extends Pick<JobVerdict, 'passed' | 'failed' | 'skipped'> {
  /** Absent if the code differed from the last commit. */
  readonly commit?: string | undefined
  readonly times: number
  readonly seconds: number
  readonly endedAt: string
}

export class NightlyResults {
  readonly #root: string
  readonly #times: number
  readonly #commit: string | undefined
  readonly #byName: Record<string, NightlyResult>

  constructor(root: string, times: number) {
    this.#root = root
    this.#times = times
    const head = this.#git('rev-parse', 'HEAD')?.trim()
    this.#commit = head !== undefined && this.#hasCodeOf(head) ? head : undefined
    const path = join(root, resultsPath)
    this.#byName = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {}
  }

  /**
   * Whether the job has passed in full on the current code. Only the documentation may have changed since
   * then.
   */
  hasPassed(name: string): boolean {
    const result = this.#byName[name]
    if (result?.commit === undefined || result.times < this.#times) return false
    return result.failed + result.skipped.length === 0 && this.#hasCodeOf(result.commit)
  }

  record(name: string, { passed, failed, skipped }: JobVerdict, seconds: number): void {
    const run = { commit: this.#commit, times: this.#times, endedAt: new Date().toISOString() }
    this.#byName[name] = { passed, failed, skipped, seconds: Math.round(seconds), ...run }
    const path = join(this.#root, resultsPath)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(`${path}.new`, `${JSON.stringify(this.#byName, undefined, 2)}\n`)
    renameSync(`${path}.new`, path)
  }

  #hasCodeOf(commit: string): boolean {
    const code = ['--', '.', ':!*.md']
    return (
      this.#git('diff', '--name-only', commit, ...code) === '' &&
      this.#git('ls-files', '--others', '--exclude-standard', ...code) === ''
    )
  }

  /** Undefined if git fails, as it does outside a clone. */
  #git(...args: readonly string[]): string | undefined {
    const { status, stdout } = spawnSync('git', args, { cwd: this.#root, encoding: 'utf8' })
    return status === 0 ? stdout : undefined
  }
}
