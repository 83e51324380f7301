/** Breadth-first search of all states that can be reached, so the first counterexample is a shortest one. */

export interface Space<S> {
  readonly initial: S
  keyOf(state: S): string
  /** Each possible step: its label, and the next state or the violated property. */
  stepsFrom(state: S): Iterable<readonly [label: string, next: S | string]>
}

export interface Exploration {
  readonly states: number
  /** All behaviours up to this length were explored. */
  readonly depth: number
  /** No further state can be reached at any depth. */
  readonly isComplete: boolean
  readonly counterexample?: { readonly steps: readonly string[]; readonly problem: string }
}

interface Path {
  readonly label: string
  readonly before: Path | undefined
}

export function explore<S extends object>(space: Space<S>, statesMax: number): Exploration {
  const seen = new Set<string>([space.keyOf(space.initial)])
  let frontier: { readonly state: S; readonly path: Path | undefined }[] = [
    { state: space.initial, path: undefined },
  ]
  for (let depth = 0; ; depth += 1) {
    const reached: typeof frontier = []
    for (const { state, path: before } of frontier) {
      if (seen.size >= statesMax) return { states: seen.size, depth, isComplete: false }
      for (const [label, next] of space.stepsFrom(state)) {
        if (typeof next === 'string')
          return {
            states: seen.size,
            depth,
            isComplete: false,
            counterexample: { steps: labelsOf({ label, before }), problem: next },
          }
        const key = space.keyOf(next)
        if (seen.has(key)) continue
        seen.add(key)
        reached.push({ state: next, path: { label, before } })
      }
    }
    if (reached.length === 0) return { states: seen.size, depth, isComplete: true }
    frontier = reached
  }
}

function labelsOf(path: Path | undefined): readonly string[] {
  return path ? [...labelsOf(path.before), path.label] : []
}
