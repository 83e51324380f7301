/** A string with get, put and append, as in Porcupine's key-value histories. It is empty at first. */
import { countBefore } from '../sorted.ts'
import type { CatalogModel, Model } from './model.ts'

export type KeyValueInput =
  { readonly type: 'get' } | { readonly type: 'put' | 'append'; readonly value: string }

export function keyValue(): CatalogModel<string, KeyValueInput, unknown> {
  return {
    inputFields: { get: [], put: ['value'], append: ['value'] },
    problemOf: ({ input, output }) =>
      typeof (input.type === 'get' ? (output ?? '') : input.value) === 'string'
        ? undefined
        : 'needs a string',
    init: () => '',
    step,
    isReadOnly,
    stateAfter: (input, output) => {
      if (input.type === 'get') return typeof output === 'string' ? output : ''
      return input.type === 'put' ? input.value : undefined
    },
    // A state that is no prefix of any result of a get can never be read, so all such states become null.
    simplify: (operations) => {
      const results = operations
        .filter(({ input }) => isReadOnly(input))
        .map(({ output }) => `${output ?? ''}`)
        .sort()
      const model: Model<string | null, KeyValueInput, unknown> = {
        init: () => '',
        isReadOnly,
        step: (text, input, output) => {
          if (text === null && input.type !== 'put') return [input.type === 'append', null]
          const [isLegal, next] = step(text ?? '', input, output)
          const isRead =
            next === text || results[countBefore(results, (each) => each < next)]?.startsWith(next)
          return [isLegal, isRead ? next : null]
        },
      }
      return { model, operations }
    },
  }
}

function step(text: string, input: KeyValueInput, output: unknown): readonly [boolean, string] {
  if (input.type === 'get') return [(output ?? '') === text, text]
  return [true, input.type === 'put' ? input.value : text + input.value]
}

function isReadOnly({ type }: KeyValueInput): boolean {
  return type === 'get'
}
