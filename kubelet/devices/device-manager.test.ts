import { mkdtempSync } from 'node:fs'
import t, { type Test } from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { testContainer, podWithSpec } from '../testing/pod-fixtures.ts'
import { dongles, TestDevicePlugin } from '../testing/test-device-plugin.ts'
import { DeviceManager } from './device-manager.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })

async function nodeIn(t: Test) {
  const directory = mkdtempSync('/tmp/skedia-devices-')
  const tasks = new TaskGroup((error) => t.error(error))
  const finished = new Set<string>()
  const options = {
    platform,
    tasks,
    directory,
    onChange: () => {},
    isActive: (uid: string) => !finished.has(uid),
  }
  const plugin = new TestDevicePlugin(platform.network, directory)
  let manager = new DeviceManager(options)
  t.teardown(async () => {
    await plugin.close()
    await manager.close()
    await tasks.close()
    platform.files.removeTree(directory)
  })
  const untilHealthy = async (count: number) => {
    while (manager.counts().allocatable[dongles] !== String(count))
      await sleep(platform.clock, 2, tasks.signal)
    return manager.counts()
  }
  const start = async () => {
    await manager.start()
    await plugin.register()
    await untilHealthy(3)
  }
  await start()
  return {
    plugin,
    finished,
    untilHealthy,
    restart: async () => {
      await plugin.close()
      await manager.close()
      manager = new DeviceManager(options)
      await start()
    },
    give: async (pod: string, count: number, name = 'main') => {
      const container = testContainer(name, { resources: { limits: { [dongles]: count, cpu: 1 } } })
      const grants = await manager.prepare(
        podWithSpec({ initContainers: [testContainer('init')] }, pod),
        container,
        tasks.signal,
      )
      return grants[0]?.envs?.['DONGLES']
    },
  }
}

void t.test('a device stays allocated until its pod finishes, even across a kubelet restart', async (t) => {
  const node = await nodeIn(t)
  t.same(await Promise.all([node.give('one', 2), node.give('two', 1)]), ['b,c', 'a'])
  await node.restart()
  t.equal(await node.give('two', 1), 'a')
  await t.rejects(node.give('three', 1), /cannot allocate 1 of example.com\/dongle.*0 are healthy and free/)
  node.finished.add('uid-one')
  t.equal(await node.give('three', 1), 'c')
  t.same(node.plugin.prepared, ['b,c', 'a', 'a', 'c'])
})

void t.test("an init container's devices are reused only within its pod", async (t) => {
  const node = await nodeIn(t)
  t.equal(await node.give('one', 2, 'init'), 'b,c')
  t.equal(await node.give('two', 1), 'a')
  t.same([await node.give('one', 1), await node.give('one', 1, 'second')], ['b', 'c'])
})

void t.test('unhealthy devices and those of a disconnected plugin are not allocated', async (t) => {
  const node = await nodeIn(t)
  node.plugin.setHealth({ c: 'Unhealthy' })
  t.same((await node.untilHealthy(2)).capacity, { [dongles]: '3' })
  t.equal(await node.give('one', 1), 'b')
  await node.plugin.close()
  await node.untilHealthy(0)
  await t.rejects(node.give('two', 1), /not registered/)
})

void t.test('a bad registration is refused with the reason', async (t) => {
  const { plugin } = await nodeIn(t)
  await t.rejects(plugin.register({ version: 'v1alpha' }), /plugin version "v1alpha"/)
  await t.rejects(plugin.register({ resourceName: 'cpu' }), /not an extended resource name/)
  await t.rejects(plugin.register({ endpoint: 'below/dongle.sock' }), /in the directory of kubelet.sock/)
})
