/** The models that `skedia/testing` exports. `skedia replay --model` takes their names in kebab case. */
import { counter } from './counter.ts'
import { keyValue } from './key-value.ts'
import { casRegister, knossosRegister } from './knossos-register.ts'
import { listAppend } from './list-append.ts'
import type { AnyModel } from './model.ts'
import { multiRegister } from './multi-register.ts'
import { mutex } from './mutex.ts'
import { queue } from './queue.ts'
import { register } from './register.ts'
import { set } from './set.ts'

export const models = {
  register: sealed(register),
  casRegister: sealed(casRegister),
  multiRegister: sealed(multiRegister),
  knossosRegister: sealed(knossosRegister),
  listAppend: sealed(listAppend),
  keyValue: sealed(keyValue),
  set: sealed(set),
  queue: sealed(queue),
  counter: sealed(counter),
  mutex: sealed(mutex),
}

/**
 * A model's other functions are right only for its own `init` and `step`. They move to its prototype, so that
 * a variation such as `{ ...models.queue(), step }` does not inherit them.
 */
function sealed<Args extends unknown[], Made extends AnyModel>(
  create: (...args: Args) => Made,
): (...args: Args) => Made {
  return (...args) => {
    const model = create(...args)
    return Object.freeze(Object.setPrototypeOf({ init: model.init, step: model.step }, model))
  }
}
