/** The models that `skedia/testing` exports. `skedia replay --model` takes their names in kebab case. */
import { counter } from './counter.ts'
import { keyValue } from './key-value.ts'
import { knossosRegister } from './knossos-register.ts'
import { multiRegister } from './multi-register.ts'
import { mutex } from './mutex.ts'
import { queue } from './queue.ts'
import { register } from './register.ts'
import { set } from './set.ts'

export const models = { register, multiRegister, knossosRegister, keyValue, set, queue, counter, mutex }
