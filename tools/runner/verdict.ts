/** The result of one job, and the rules that a whole run must meet. */

export interface JobVerdict {
  readonly passed: number
  readonly failed: number
  /** One reason per skipped test. */
  readonly skipped: readonly string[]
  /** Why the job failed; undefined if it did not. */
  readonly failure: string | undefined
}

/** The verdict of a job that has no tests, such as a linter. */
export const noTests: JobVerdict = { passed: 0, failed: 0, skipped: [], failure: undefined }

/** Setup cannot install these programs, because Debian and Ubuntu do not package them. */
const needsUnpackaged = /^needs (kube-(apiserver|controller-manager|scheduler)|kubeadm|helm|TLC)\b/

function isExpected(reason: string): boolean {
  return reason === 'left to npm run nightly' || needsUnpackaged.test(reason)
}

/** In strict mode, an unexpected skip counts as a failed test. */
export function failUnexpectedSkips(verdict: JobVerdict): JobVerdict {
  const unexpected = verdict.skipped.filter((reason) => !isExpected(reason))
  if (unexpected.length === 0) return verdict
  return {
    passed: verdict.passed,
    failed: verdict.failed + unexpected.length,
    skipped: verdict.skipped.filter(isExpected),
    failure: verdict.failure ?? `skipped in strict mode: ${[...new Set(unexpected)].join('; ')}`,
  }
}

/** True if there was no job, or every job skipped all its tests. */
export function isEmptyRun(verdicts: readonly JobVerdict[]): boolean {
  return verdicts.every(({ passed, failed, skipped }) => passed + failed === 0 && skipped.length > 0)
}

export function formatCounts(verdicts: readonly JobVerdict[]): string {
  const sum = (field: 'passed' | 'failed'): number => verdicts.reduce((total, one) => total + one[field], 0)
  const skipped = verdicts.flatMap((one) => one.skipped)
  return `${sum('passed')} passed, ${sum('failed')} failed, ${skipped.length} skipped`
}
