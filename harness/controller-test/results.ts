/** Collects what a controller test has found so far, and tells the user as it goes. */
import type { Config } from './config.ts'
import { KnownProblems } from './problems.ts'
import { problemTitle } from './report-text.ts'
import { type Outline, withSteps } from './samples/outline.ts'
import type { TrialResult } from './trial.ts'
import type { ControllerTestProgress, ControllerTestReport, Finding } from './types.ts'

/** A finding that has not been shrunk yet. */
export interface Confirmed {
  finding: Finding
  readonly outline: Outline | undefined
  /** Set if the finding needs faults. */
  readonly run?: TrialResult
}

/**
 * A failure is first `unconfirmed`. If it can be reproduced it becomes `confirmed`, and after shrinking one
 * of the `findings`. Otherwise it becomes one of the `inconclusiveReasons`, and the result cannot be `held`.
 */
export class Results {
  /** The titles of the failures under investigation. */
  readonly unconfirmed = new Set<string>()
  readonly confirmed: Confirmed[] = []
  readonly findings: Finding[] = []
  readonly inconclusiveReasons = new Set<string>()
  readonly notes = new Set<string>()
  /** The problems that were already found. Later runs go on past them where they can. */
  readonly known = new KnownProblems()
  readonly #onProgress: Config['onProgress']

  constructor(onProgress: Config['onProgress']) {
    this.#onProgress = onProgress
  }

  add(found: Finding, outline?: Outline): void {
    const finding = outline ? withSteps(found, outline) : found
    this.findings.push(finding)
    this.known.add(finding.problems)
    this.tell({ text: `found ${finding.problems.slice(0, 1).map(problemTitle)}`, finding })
  }

  /** Adds a note that the user may want to act on before the test ends. */
  advise(text: string): void {
    if (!this.notes.has(text)) this.tell({ text: `! ${text}` })
    this.notes.add(text)
  }

  tell(progress: Omit<Extract<ControllerTestProgress, { type: 'result' }>, 'type'>): void {
    this.#onProgress?.({ type: 'result', ...progress })
  }

  summary(): Pick<ControllerTestReport, 'result' | 'findings' | 'doubts' | 'notes'> {
    const open = Array.from(
      this.unconfirmed,
      (title) => `seen but not yet confirmed: ${title}; that needs more time`,
    )
    const doubts = [...this.inconclusiveReasons, ...open]
    const result = this.findings.length > 0 ? 'violated' : doubts.length > 0 ? 'unknown' : 'held'
    return { result, findings: [...this.findings], doubts, notes: [...this.notes] }
  }
}
