/** Summarizes a V8 CPU profile by function. */

/** The parts of the format that are used (DevTools protocol, Profiler.Profile). Times are microseconds. */
export interface CpuProfile {
  readonly nodes: readonly {
    readonly id: number
    readonly callFrame: { readonly functionName: string; readonly url: string; readonly lineNumber: number }
  }[]
  readonly samples?: readonly number[] | undefined
  readonly timeDeltas?: readonly number[] | undefined
}

export interface HotFunction {
  readonly name: string
  /** Share of the time that was not idle, 0 to 1. */
  readonly share: number
}

export interface ProfileSummary {
  readonly busyMs: number
  readonly idleMs: number
  readonly gcShare: number
  readonly top: readonly HotFunction[]
}

/** Self time by function. */
export function summarize(profile: CpuProfile, topCount: number): ProfileSummary {
  const names = new Map(profile.nodes.map(({ id, callFrame }) => [id, nameOf(callFrame)]))
  const selfUs = new Map<string, number>()
  profile.samples?.forEach((id, i) => {
    const name = names.get(id) ?? '(unknown)'
    selfUs.set(name, (selfUs.get(name) ?? 0) + (profile.timeDeltas?.[i] ?? 0))
  })
  const idleUs = selfUs.get('(idle)') ?? 0
  selfUs.delete('(idle)')
  // The inspector's own call that starts the profiler.
  selfUs.delete('dispatch')
  const busyUs = [...selfUs.values()].reduce((sum, us) => sum + us, 0)
  const top = [...selfUs]
    .sort(([, one], [, other]) => other - one)
    .slice(0, topCount)
    .map(([name, us]) => ({ name, share: us / Math.max(1, busyUs) }))
  return {
    busyMs: busyUs / 1000,
    idleMs: idleUs / 1000,
    gcShare: (selfUs.get('(garbage collector)') ?? 0) / Math.max(1, busyUs),
    top,
  }
}

export function hottestOf({ busyMs, idleMs, gcShare, top }: ProfileSummary): string {
  const busy = Math.round((100 * busyMs) / (busyMs + idleMs))
  return [
    `busy ${Math.round(busyMs)} ms (${busy} %), garbage collector ${(100 * gcShare).toFixed(1)} %`,
    ...top.map(({ name, share }) => `  ${(100 * share).toFixed(1).padStart(5)} %  ${name}`),
  ].join('\n')
}

/** `apply store/apply.js:7`. */
function nameOf(frame: { functionName: string; url: string; lineNumber: number }): string {
  const file = frame.url.replace(/^.*\/(dist|node_modules)\/|^\/skedia\//, '')
  return `${frame.functionName || '(anonymous)'}${file === '' ? '' : ` ${file}:${frame.lineNumber + 1}`}`
}
