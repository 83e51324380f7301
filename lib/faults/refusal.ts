/** A request that names nothing, or that this cluster cannot carry out. Nothing has been changed. */
export class FaultRefused extends Error {
  readonly code: 'E_USAGE' | 'E_NO_PROCESS' | 'E_NO_LEADER' | 'E_NOT_RUNNING'
  readonly attempted: string
  readonly found: string
  /** A command after which the request can succeed. */
  readonly remedy: string | undefined

  constructor(code: FaultRefused['code'], attempted: string, found: string, remedy?: string) {
    super(`${attempted}: ${found}`)
    this.code = code
    this.attempted = attempted
    this.found = found
    this.remedy = remedy
  }
}

/** The pod that a fault names does not run, or cannot take that fault. */
export class PodRefused extends FaultRefused {}
