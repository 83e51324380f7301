/**
 * Tests exec, cp, port-forward and logs with every installed kubectl (SPDY only before 1.30) and the official
 * JavaScript and Python clients.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, realpathSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { dirname } from 'node:path'
import { Writable } from 'node:stream'
import * as k8s from '@kubernetes/client-node'
import t, { type Test } from 'tap'
import { WebSocket } from 'ws'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { skip, skipFile } from '../../lib/platform/testing/skip.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

t.setTimeout(testTimeoutMs)

const cluster = new E2eCluster('clients', 28_500)
t.teardown(() => cluster.purge())

/** kubectl and any other versions in its directory. */
function kubectls(): readonly string[] {
  try {
    const path = realpathSync(execFileSync('which', ['kubectl'], { encoding: 'utf8' }).trim())
    const otherVersions = readdirSync(dirname(path)).filter((name) => /^kubectl\.\d+\.\d+$/.test(name))
    return otherVersions.length > 0 ? otherVersions.map((name) => `${dirname(path)}/${name}`) : [path]
  } catch {
    return []
  }
}

/** Skips the test if pods are simulated. */
function isSimulated(t: Test): boolean {
  if (cluster.hasRealPods) return false
  skip(t, 'pods are simulated on this machine')
  return true
}

/** The body of `GET /` on a local port. */
async function pageAt(port: number): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/`, { headers: { connection: 'close' } })
  return await response.text()
}

async function forwarded(kubectl: string): Promise<string> {
  const child = await cluster.spawn(kubectl, ['port-forward', 'pod/web', ':8080'])
  const port = await new Promise<number>((resolve, reject) => {
    const lines: string[] = []
    child.onLine = (line) => {
      lines.push(line)
      const found = /^Forwarding from 127\.0\.0\.1:(\d+)/.exec(line)?.[1]
      if (found !== undefined) resolve(Number(found))
    }
    void child.exited.then(() => reject(new Error(lines.join('\n'))))
  })
  try {
    return await pageAt(port)
  } finally {
    child.kill('SIGKILL')
    await child.exited
  }
}

void t.test('the cluster runs a pod', async (t) => {
  await cluster.create('--members', '1', '--apiservers', '1')
  await cluster.run('kubectl', ['run', 'web', '--image=skedia.local/web:1'])
  const { code, stderr } = await cluster.run('kubectl', [
    'wait',
    '--for=condition=Ready',
    'pod/web',
    '--timeout=60s',
  ])
  t.equal(code, 0, stderr)
})

void t.test('each kubectl runs commands, copies files and forwards ports', async (t) => {
  if (isSimulated(t)) return
  const file = `${cluster.stateHome}/greeting`
  writeFileSync(file, 'hello')
  t.ok(kubectls().length > 0, 'kubectl is installed')
  for (const kubectl of kubectls()) {
    const copied = await cluster.run(kubectl, ['cp', file, 'web:/tmp/greeting'])
    t.equal(copied.code, 0, copied.stderr)
    const ended = await cluster.run(kubectl, ['exec', 'web', '--', 'sh', '-c', 'cat /tmp/greeting; exit 7'])
    t.match(ended, { code: 7, stdout: 'hello' }, kubectl)
    t.match(await forwarded(kubectl), /web version 1/, kubectl)
  }
})

void t.test('each kubectl attaches to a running container', async (t) => {
  if (isSimulated(t)) return
  await cluster.run('kubectl', [
    'run',
    'ticker',
    '--stdin',
    '--leave-stdin-open',
    '--attach=false',
    '--image=skedia.local/web:1',
    '--command',
    '--',
    'sh',
    '-c',
    'while sleep 0.1; do echo tick; done',
  ])
  await cluster.run('kubectl', ['wait', '--for=condition=Ready', 'pod/ticker', '--timeout=60s'])
  for (const kubectl of kubectls()) {
    const child = await cluster.spawn(kubectl, ['attach', '--quiet', 'ticker'])
    const line = new Promise<string>((resolve) => {
      child.onLine = resolve
    })
    t.equal(await Promise.race([line, child.exited]), 'tick', kubectl)
    child.kill('SIGKILL')
    await child.exited
    t.equal(
      (await cluster.run('sh', ['-c', `echo | ${kubectl} attach -i ticker`])).code,
      0,
      'until its input ends',
    )
  }
})

void t.test(
  'the JavaScript client runs commands, forwards ports and reads logs over WebSocket',
  async (t) => {
    if (isSimulated(t)) return
    const config = new k8s.KubeConfig()
    config.loadFromFile(cluster.kubeconfig)
    let output = ''
    const sink = new Writable({
      write: (chunk, _encoding, done) => {
        output += String(chunk)
        done()
      },
    })
    const status = await new Promise<k8s.V1Status>((resolve, reject) => {
      new k8s.Exec(config)
        .exec('default', 'web', 'web', ['sh', '-c', 'echo hi; exit 3'], sink, sink, null, false, resolve)
        .catch(reject)
    })
    t.match(status.details?.causes, [{ reason: 'ExitCode', message: '3' }])
    t.equal(output, 'hi\n')

    const forward = new k8s.PortForward(config)
    const server = createServer((socket) => {
      void forward.portForward('default', 'web', [8080], socket, null, socket)
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const address = server.address()
    t.match(await pageAt(typeof address === 'object' && address ? address.port : 0), /web version 1/)
    server.close()

    const options = {}
    await config.applyToHTTPSOptions(options)
    const url = `${cluster.endpoint.replace('https', 'wss')}/api/v1/namespaces/default/pods/web/log`
    const socket = new WebSocket(url, ['binary.k8s.io'], options)
    const received = await new Promise<string>((resolve, reject) => {
      let text = ''
      socket.on('message', (data) => {
        text += Buffer.isBuffer(data) ? data.toString() : ''
      })
      socket.on('close', () => resolve(text))
      socket.on('error', reject)
    })
    t.match(received, /listening on port 8080/)
  },
)

const pythonProgram = `
from kubernetes import client, config
from kubernetes.stream import stream, portforward
config.load_kube_config(); v1 = client.CoreV1Api()
r = stream(v1.connect_get_namespaced_pod_exec, 'web', 'default', command=['sh'], stderr=True, stdin=True, stdout=True, tty=False, _preload_content=False)
r.write_stdin('echo from stdin; exit 4\\n'); r.run_forever(timeout=20)
assert (r.read_stdout(), r.returncode) == ('from stdin\\n', 4), (r.read_stdout(), r.returncode)
s = portforward(v1.connect_get_namespaced_pod_portforward, 'web', 'default', ports='8080').socket(8080)
s.setblocking(True); s.sendall(b'GET / HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\n\\r\\n')
assert s.recv(200).startswith(b'HTTP/1.1 200 OK')
print('done')
`

void t.test('the Python client sends input and forwards ports', async (t) => {
  const { code } = await cluster.run('/usr/bin/python3', ['-c', 'import kubernetes'])
  if (code !== 0) {
    skip(t, 'Debian package python3-kubernetes is not installed')
    return
  }
  if (isSimulated(t)) return
  const { stdout, stderr } = await cluster.run('/usr/bin/python3', ['-c', pythonProgram])
  t.equal(stdout, 'done\n', stderr)
})
