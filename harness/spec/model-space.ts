/** All behaviours of the model within a small scope: do its rules imply the paper's properties? */
import type { Space } from './explore.ts'
import { brokenProperty } from './properties.ts'
import { type Action, initialState, keyOf, perform, rulesOf, type State } from './raft-model.ts'

interface ModelScope {
  readonly servers: number
  readonly terms: number
  readonly entries: number
}

/** Rules that match `waived` are disabled, so that the counterexample shows why they are needed. */
export function modelSpace(scope: ModelScope, waived?: RegExp): Space<State> {
  const actions = actionsOf(scope).map((action) => ({ action, label: JSON.stringify(action) }))
  const isAllowed = (state: State, action: Action): boolean => {
    const rules = rulesOf(state, action)
    for (const rule in rules) if (!rules[rule] && !waived?.test(rule)) return false
    return true
  }
  return {
    initial: initialState,
    keyOf,
    *stepsFrom(state) {
      for (const { action, label } of actions) {
        if (!isAllowed(state, action)) continue
        const next = perform(state, action)
        yield [label, brokenProperty(next) ?? next]
      }
    },
  }
}

function actionsOf(scope: ModelScope): readonly Action[] {
  const upTo = (length: number): readonly number[] => Array.from({ length }, (_, index) => index + 1)
  const servers = upTo(scope.servers).map((number) => `s${number}`)
  const configuration = [servers]
  const actions: Action[] = []
  for (const server of servers) {
    for (const index of upTo(scope.entries)) actions.push({ type: 'install-snapshot', server, index })
    for (const term of upTo(scope.terms)) {
      actions.push({ type: 'campaign', server, term }, { type: 'lead', server, term, configuration })
      for (const candidate of servers)
        if (candidate !== server) actions.push({ type: 'vote', server, term, candidate })
      for (const index of upTo(scope.entries))
        actions.push(
          { type: 'append', server, term, index },
          { type: 'commit', server, term, index, configuration },
        )
    }
  }
  return actions
}
