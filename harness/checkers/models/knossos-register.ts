/** Registers with the conventions of Knossos, Jepsen's checker: a read of nil says nothing. */
import { isAbsent } from '../../history/model-operation.ts'
import { register } from './register.ts'

/** Knossos' `(cas-register)`, which Jepsen and Maelstrom use. */
export function casRegister(initial: unknown = null): ReturnType<typeof register> {
  const model = register(initial)
  const isBlank = (type: string, output: unknown): boolean => type === 'read' && isAbsent(output)
  return {
    ...model,
    remark: 'As in Knossos, a read of nil is always legal. The model register checks such reads too.',
    holdsVacuously: true,
    step: (value, input, output) =>
      isBlank(input.type, output) ? [true, value] : model.step(value, input, output),
    split: (operations) => [operations.filter(({ input, output }) => !isBlank(input.type, output))],
  }
}

export function knossosRegister(initial: unknown = 0): ReturnType<typeof register> {
  return {
    ...casRegister(initial),
    remark: "It is for Knossos' own test data, which start at 0. Jepsen and Maelstrom use cas-register.",
  }
}
