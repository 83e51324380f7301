/** A condition that `skedia up`, `skedia status` and the dashboard report, with the commands that fix it. */
import type { Fix } from './cli-error.ts'

export interface ReportedProblem {
  /** Stable and kebab-case. Listed in docs/guides/operations.md. */
  readonly code: string
  /** `error`: some requests or workloads fail now. `warning`: redundancy or a feature is reduced. */
  readonly severity: 'error' | 'warning'
  readonly message: string
  /** The commands omit `--name` and `--dir`, which `clusterStatus` adds. */
  readonly fixes: readonly Fix[]
}
