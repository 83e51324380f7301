/** What a kubelet knows to be wrong with its node, in the form in which `skedia status` shows it. */
import type { WorkerContext } from '../worker-context.ts'

export interface NodeProblem {
  readonly code: string
  readonly severity: 'error' | 'warning'
  readonly message: string
  readonly fixes: readonly { readonly command: string; readonly why?: string }[]
}

export function nodeProblems({ cleanups }: WorkerContext): readonly NodeProblem[] {
  return cleanups
    .failures()
    .slice(0, 1)
    .map((message) => ({
      code: 'cleanup-failed',
      severity: 'warning',
      message,
      fixes: [{ command: 'skedia status', why: 'the cleanup is repeated every 30 s' }],
    }))
}
