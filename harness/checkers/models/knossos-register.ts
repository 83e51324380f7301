/** A register with the conventions of Knossos' histories: it starts at 0, and a read of nil says nothing. */
import { isAbsent } from '../../history/model-operation.ts'
import { register } from './register.ts'

export function knossosRegister(initial: unknown = 0): ReturnType<typeof register> {
  const model = register(initial)
  const isBlank = (type: string, output: unknown): boolean => type === 'read' && isAbsent(output)
  return {
    ...model,
    holdsVacuously: true,
    step: (value, input, output) =>
      isBlank(input.type, output) ? [true, value] : model.step(value, input, output),
    split: (operations) => [operations.filter(({ input, output }) => !isBlank(input.type, output))],
  }
}
