/** Connects to a host with a slow handshake, in network and mount namespaces of its own. */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'

// Every other SYN is dropped, so a handshake takes a second. Nothing listens on the second address.
const script = `ip link set lo up
mount --bind hosts /etc/hosts
nft 'add table ip slow; add chain ip slow input { type filter hook input priority 0; }'
nft 'add rule ip slow input ip daddr 127.0.0.1 tcp flags == syn numgen inc mod 2 == 0 drop'
test "$(getent ahosts far.test | grep -c STREAM)" = 2
exec "$@"`

void t.test("a slow address is not abandoned for a name's other, unusable one", async (t) => {
  const cwd = t.testdir({ hosts: '127.0.0.1 far.test\n127.0.0.2 far.test\n' })
  const fixture = fileURLToPath(new URL('./distant-host.fixture.js', import.meta.url))
  const args = ['--net', '--mount', 'sh', '-ec', script, 'sh', process.execPath, fixture]
  t.equal(execFileSync('unshare', args, { cwd, encoding: 'utf8' }), '204')
})
