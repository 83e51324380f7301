import t from 'tap'
import { SimWorld } from '../sim/index.ts'
import { nameServersIn, resolverText } from './resolver-file.ts'

/** The DNS servers chosen on a machine with these files. */
function serversOf(files: Readonly<Record<string, string>>, relay?: string): readonly string[] {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'one', machine: world.machine('one') })
  for (const directory of ['/etc', '/run/systemd/resolve']) platform.files.makeDirectory(directory)
  for (const [path, text] of Object.entries(files)) platform.files.write(path, text)
  return nameServersIn(resolverText(platform.files, relay))
}

const usual = '/etc/resolv.conf'
const resolved = '/run/systemd/resolve/resolv.conf'
const stub = '# managed by systemd-resolved\nnameserver 127.0.0.53\noptions edns0\n'

void t.test('a loopback stub in /etc/resolv.conf is replaced by its upstream servers', async (t) => {
  t.same(serversOf({ [usual]: stub, [resolved]: 'nameserver 10.1.1.1\nnameserver 10.1.1.2\n' }), [
    '10.1.1.1',
    '10.1.1.2',
  ])
  t.same(serversOf({ [usual]: 'nameserver 10.9.9.9\n', [resolved]: 'nameserver 10.1.1.1\n' }), ['10.9.9.9'])
  t.same(
    serversOf({ [usual]: stub }),
    ['127.0.0.53'],
    'without upstreams the stub is kept, because host processes can reach it',
  )
  t.same(serversOf({ [usual]: stub, [resolved]: stub }), ['127.0.0.53'])
  t.same(serversOf({}), [])
  t.same(serversOf({ [usual]: stub }, '10.64.0.1'), ['10.64.0.1'], 'a relay makes the stub reachable')
  t.same(serversOf({ [usual]: 'nameserver 10.9.9.9\n' }, '10.64.0.1'), ['10.9.9.9'])
})

void t.test(
  'the stub is preferred to its upstreams, because only it knows the domains of a VPN',
  async (t) => {
    t.same(serversOf({ [usual]: stub, [resolved]: 'nameserver 10.1.1.1\n' }, '10.64.0.1'), [
      '10.64.0.1',
      '10.1.1.1',
    ])
  },
)
