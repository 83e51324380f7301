/** Runs in real time, because the kernel's timers are part of what it tests. */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'

void t.test(
  'a connection ends within a minute if its peer is lost or frozen, and not otherwise',
  async (t) => {
    const fixture = fileURLToPath(new URL('./silent-peers.fixture.js', import.meta.url))
    const args = ['--net', 'sh', '-ec', 'ip link set lo up; exec "$@"', 'sh', process.execPath, fixture]
    const ended: Record<string, object> = JSON.parse(
      execFileSync('unshare', args, { cwd: t.testdir(), encoding: 'utf8' }),
    )
    t.same(Object.keys(ended), ['living', 'lost', 'frozen'])
    for (const [peer, connections] of Object.entries(ended))
      for (const [name, seconds] of Object.entries(connections))
        t.ok(peer === 'living' ? seconds === 'open' : seconds >= 25, `${peer}, ${name}: ${seconds}`)
  },
)
