import t from 'tap'
import { controllers } from './catalog.ts'
import { chooseControllers } from './manager.ts'

t.test('controllers can be enabled and disabled by their older names', async (t) => {
  const chosen = chooseControllers(controllers, ['bootstrapsigner', 'job', 'podgc', '-podgc'])
  t.same(
    chosen.map(({ name }) => name),
    ['bootstrap-signer-controller', 'job-controller'],
  )
})
