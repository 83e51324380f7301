/** Exec, probes and port-forward with programs that behave badly. The pod `rude` needs the node image. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Test } from 'tap'
import type { Terminal } from './terminal.ts'

const exec = 'kubectl exec rude -c main'

export async function startRudePod(terminal: Terminal): Promise<void> {
  const probe = (script: string) => ({
    exec: { command: ['sh', '-c', script] },
    timeoutSeconds: 2,
    periodSeconds: 2,
  })
  const servers = readFileSync('test/e2e/acceptance/rude-servers.cjs', 'utf8')
  const containers = [
    {
      name: 'main',
      image: 'registry.test/node:1',
      command: ['node', '-e', servers],
      startupProbe: probe('sleep 101 &'),
    },
    {
      name: 'hung',
      image: 'skedia.local/web:1',
      readinessProbe: probe('[ -e /tmp/ready ] || { sleep 102; true; }'),
    },
  ]
  const spec = { containers, terminationGracePeriodSeconds: 1 }
  writeFileSync(
    `${terminal.directory}/rude.json`,
    JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'rude' }, spec }),
  )
  await terminal.run('kubectl create -f rude.json')
  await terminal.waitFor('kubectl logs rude -c main', /listening/)
}

export async function checkProbes(t: Test, terminal: Terminal): Promise<void> {
  const readiness = 'kubectl get pod rude -o "jsonpath={.status.containerStatuses[*].ready}"'
  t.ok(
    await terminal.waitFor(readiness, /^false true$/),
    'a probe succeeds although its child holds its output',
  )
  await terminal.waitFor('kubectl events --for pod/rude', /Readiness probe failed.*timed out/)
  await terminal.run('kubectl exec rude -c hung -- touch /tmp/ready')
  await terminal.waitFor(readiness, /^true true$/)
  t.notMatch(
    await terminal.run('kubectl exec rude -c hung -- ps'),
    'sleep 102',
    'a timeout kills its children',
  )
}

export async function checkExec(t: Test, terminal: Terminal): Promise<void> {
  const run = (script: string) => terminal.run(script)
  const daemon = '(while echo noise; do touch /tmp/alive; sleep .2; done) & echo started; exit 3'
  await t.rejects(run(`${exec} -- sh -c '${daemon}'`), { code: 3, stdout: /started/ })
  await run(`${exec} -- rm /tmp/alive`)
  t.ok(await terminal.waitFor(`${exec} -- ls /tmp`, /alive/), 'a background process may go on writing')
  t.equal(
    await run(`yes | ${exec} -i -- sh -c 'head -n 1; exec <&-; echo closed > /dev/stdout'`),
    'y\nclosed',
  )
  t.match(await run(`${exec} -- head -c 5000000 /dev/zero | wc -c`), /^5000000$/)
  await t.rejects(run(`${exec} -- sh -c 'kill -KILL $$'`), { code: 137 })
  await t.rejects(run(`${exec} -- missing`), /executable file not found/)
  const inTerminal = (command: string) => `script -qec "${exec} -it -- ${command}" /dev/null`
  t.match(await run(inTerminal(`sh -c 'trap : HUP; setsid sleep 103 & echo done'`)), /done/)
  for (const client of [
    `${exec} -- sh -c 'echo on; sleep 104; true'`,
    inTerminal(`sh -c 'echo on; sleep 104; true'`),
  ]) {
    await run(`rm -f out; ${client} > out & until grep -qs on out; do sleep .1; done; kill -KILL $!`)
    t.ok(
      await terminal.waitFor(`${exec} -- ps | grep -c 'sleep 104'`, /^0$/),
      'a command ends with its client',
    )
  }
}

export async function checkPortForward(t: Test, terminal: Terminal): Promise<void> {
  const client = `
    const open = (port) => require('net').connect({ port, host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {})
    const ask = async (port) => {
      const socket = open(port).on('data', (bytes) => { process.stdout.write(bytes); socket.writable && socket.end('bye') })
      if (port === 9002) socket.end('request')
      // kubectl resets a connection that it closes with unread bytes.
      await new Promise((resolve) => socket.on('end', resolve).on('close', resolve))
      socket.destroy()
    }
    ;(async () => {
      await new Promise((resolve) => open(9003).write(Buffer.alloc(3e6), resolve))
      for (const port of [9001, 9001, 9004, 9004, 9002]) await ask(port)
      process.exit()
    })()`
  writeFileSync(`${terminal.directory}/client.cjs`, client)
  const forward = 'kubectl port-forward rude 9001 9002 9003 9004 > forward.log 2>&1 & trap "kill $!" EXIT'
  t.equal(
    await terminal.run(`${forward}; until grep -qs 9004 forward.log; do sleep .1; done; node client.cjs`),
    'reset\nreset\nonce\nafter the end',
  )
}
