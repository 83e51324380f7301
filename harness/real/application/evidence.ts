/**
 * Saves a run that did not hold, also if the cluster or the program ends before the user asks for the result.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { beforeProcessEnds, printNow } from '../../../lib/platform/node/process-end.ts'
import { writeRun } from '../../report/run-directory.ts'
import { headlineOf } from '../../report/run-text.ts'
import type { Run } from '../../checkers/run.ts'

export class EvidenceDirectory {
  readonly #runsDir: string
  readonly #closed: AbortSignal | undefined
  /** The name of the run's directory. The first save chooses it, and later saves overwrite that directory. */
  #name: string | undefined
  #release: (() => void) | undefined

  constructor(runsDir: string, closed: AbortSignal | undefined) {
    this.#runsDir = runsDir
    this.#closed = closed
  }

  /** Until `release` or `save`, the end of the cluster or the program saves the run so far. */
  guard(runSoFar: (cause: string) => Run): void {
    if (this.#release || this.#closed?.aborted) return
    const onEnd = (cause: string): void => this.announce(runSoFar(cause))
    const stopListening = beforeProcessEnds(onEnd)
    const onClose = (): void => onEnd('the cluster was closed')
    this.#closed?.addEventListener('abort', onClose)
    this.#release = () => {
      stopListening()
      this.#closed?.removeEventListener('abort', onClose)
    }
  }

  release(): void {
    this.#release?.()
    this.#release = undefined
  }

  /** @returns the run, with its directory if it was saved */
  save(run: Run): Run {
    try {
      if (run.verdict.result === 'held' && this.#name === undefined) return run
      const files = createNodeFiles()
      const stem = run.title.toLowerCase().match(/\w+/g)?.join('-').slice(0, 60) ?? 'run'
      for (let number = 1; this.#name === undefined; number += 1)
        if (!files.exists(`${this.#runsDir}/${stem}-${number}`)) this.#name = `${stem}-${number}`
      return { ...run, directory: writeRun(files, this.#runsDir, this.#name, run) }
    } catch (error) {
      // Only print the failure, because the verdict matters more than its report.
      printNow(`cannot save the run in ${this.#runsDir}: ${messageOf(error)}`)
      return run
    } finally {
      this.release()
    }
  }

  /** Saves a run that no caller will receive, and prints where it is. */
  announce(run: Run): void {
    const { directory, title } = this.save(run)
    const [reason = headlineOf(run)] = run.verdict.result === 'unknown' ? run.verdict.doubts : []
    if (directory) printNow(`${title}: ${reason}; see ${directory}/report.html`)
  }
}
