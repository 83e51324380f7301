import t from 'tap'
import { selectorFromLabels } from '../../lib/api/meta/selector.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { Cache, WorkQueue } from '../../lib/client/index.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { podOf } from '../testing/objects.ts'
import { Expectations } from './expectations.ts'
import { handleOwned } from './owned.ts'

t.test('an owner observes the deletion of an object whose adoption its cache has missed', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'c1', machine: world.machine('c1') }).platform
  const [owners, owned] = [new Cache<Pod>(), new Cache<Pod>()]
  const [queue, expectations] = [new WorkQueue({ clock, name: 'test' }), new Expectations(clock)]
  const orphan = podOf({ name: 'orphan' })
  owned.replace([orphan], '1')
  handleOwned({ owners, kind: 'Pod', selectorOf: () => selectorFromLabels({}), owned, queue, expectations })
  const owner = podOf({ name: 'owner' })
  owners.replace([owner], '1')
  expectations.expectDeletions(owner.metadata.uid, [orphan.metadata.uid])
  owned.replace([], '2')
  t.equal(queue.length, 1)
  t.ok(expectations.isSatisfied(owner.metadata.uid))
})
