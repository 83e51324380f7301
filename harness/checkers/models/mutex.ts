/** A lock that is free at first. The output false means that the attempt failed, and had no effect. */
import type { CatalogModel } from './model.ts'

export interface MutexInput {
  readonly type: 'acquire' | 'release'
}

export function mutex(): CatalogModel<'free' | 'held', MutexInput, unknown> {
  return {
    inputFields: { acquire: [], release: [] },
    init: () => 'free',
    step: (state, { type }, output) => {
      if (output === false) return [type === 'release' || state === 'held', state]
      return type === 'acquire' ? [state === 'free', 'held'] : [state === 'held', 'free']
    },
    isReadOnly: (_input, output) => output === false,
  }
}
