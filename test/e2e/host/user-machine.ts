/**
 * A typical developer machine, built inside private network and mount namespaces: an ordinary account with
 * sudo, a firewall that drops by default, a stub resolver and an HTTP proxy on the loopback, a TLS registry
 * and a local one, and a web server one hop away. Nothing here touches the real host or its network.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect } from 'node:net'
import { pipeline } from 'node:stream'
import dnsPacket from 'dns-packet'
import type { Test } from 'tap'
import { writeLayout } from '../../../kubelet/images/image-build.ts'
import { webImages } from '../../../kubelet/images/web-image.ts'
import { machineArchitecture } from '../../../kubelet/runtime/oci/machine.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { createSelfSigned } from '../../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'

export interface UserMachine {
  readonly home: string
  /** An OCI layout of the registry's image. */
  readonly layout: string
  /** The targets of the CONNECT requests that the proxy received. */
  readonly proxied: readonly string[]
  /** Runs a script as the user; `skedia` and `sudo-skedia` are on its PATH. @throws with its output */
  sh(script: string, timeoutMs?: number): Promise<string>
  /** Repeats a script until it succeeds. */
  until(script: string): Promise<string>
}

export const userId = 47_011
export const outsideServer = '192.0.2.2'
export const proxyPort = 3128
const hostAddress = '192.0.2.1'
const registryPort = 5000
const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })

const setupScript = `
  chmod 755 "$DIR" && cd "$DIR" && mkdir -p bin etc work root project outside
  mount --rbind "$PROJECT" project
  touch bin/node bin/kubectl && mount --bind "$NODE" bin/node && mount --bind "$(command -v kubectl)" bin/kubectl
  echo "exec $DIR/bin/node $DIR/project/bin/skedia.js \\"\\$@\\"" > bin/skedia
  echo "exec sudo --preserve-env=HTTPS_PROXY,NO_PROXY sh $DIR/bin/skedia \\"\\$@\\"" > bin/sudo-skedia
  chmod +x bin/skedia bin/sudo-skedia
  mount -t tmpfs -o mode=755 tmpfs /run
  mount -t tmpfs -o mode=755 tmpfs /dev/net && mknod -m 666 /dev/net/tun c 10 200
  mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc
  mount --make-rshared /

  chmod 700 root && sed -i "/^root:/s|:/root:|:$DIR/root:|" /etc/passwd
  useradd --no-log-init --create-home --home-dir "$DIR/home dir" --uid ${userId} --user-group skedia-test
  mount --bind -o nosuid,nodev "$DIR/home dir" "$DIR/home dir"
  echo skedia-test:500000:65536 | tee /etc/subuid > /etc/subgid
  echo 'skedia-test ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/skedia-test
  rm -f /etc/resolv.conf && echo 'nameserver 127.0.0.53' > /etc/resolv.conf
  echo "127.0.0.1 localhost $(uname -n)" > /etc/hosts

  ip link set lo up && ip netns add outside && ip link add lan type veth peer name eth0 netns outside
  ip addr add ${hostAddress}/24 dev lan && ip link set lan up
  ip -n outside addr add ${outsideServer}/24 dev eth0 && ip -n outside link set eth0 up
  echo 'hello from outside' > outside/index.html
  echo 0 > /proc/sys/net/ipv4/ip_forward
  iptables -P FORWARD DROP && iptables -P INPUT DROP && iptables -A INPUT -i lo -j ACCEPT
  iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`

/** Runs the test file again inside the namespaces, and returns only there. */
export async function enterUserMachine(t: Test): Promise<UserMachine> {
  const dir = process.env['SKEDIA_USER_MACHINE'] ?? rerunInNamespaces(t)
  const env = { PATH: process.env['PATH'], DIR: dir, PROJECT: process.cwd(), NODE: process.execPath }
  execFileSync('sh', ['-ec', setupScript.replaceAll(' && ', '; ')], { env })
  const httpd = ['--net=/run/netns/outside', 'busybox', 'httpd', '-f', '-h', `${dir}/outside`]
  const outside = await platform.processes.spawn({
    command: 'setpriv',
    args: ['--pdeathsig=KILL', 'nsenter', ...httpd],
  })
  const home = `${dir}/home dir`
  const sh = async (script: string, timeoutMs = 180_000): Promise<string> => {
    const { code, stdout, stderr } = await platform.processes.run({
      command: 'setpriv',
      args: [`--reuid=${userId}`, '--regid=skedia-test', '--clear-groups', 'bash', '--norc', '-ec', script],
      cwd: home,
      env: {
        HOME: home,
        PATH: `${dir}/bin:/usr/bin:/bin`,
        KUBECONFIG: `${home}/.local/state/skedia/skedia/kubeconfig`,
        HTTPS_PROXY: `http://127.0.0.1:${proxyPort}`,
        NO_PROXY: 'registry.test',
      },
      timeoutMs,
      allowFailure: true,
    })
    if (code !== 0) throw new Error(`exit ${code}: ${script}\n${stdout}${stderr}`)
    return stdout
  }
  t.teardown(async () => {
    const state = '.local/state/skedia/skedia'
    await sh(
      `sudo-skedia down --purge --dir ${dir}/root/${state} || skedia down --purge --dir ${state} || true`,
    ).finally(() => outside.kill('SIGKILL'))
  })
  serveNames()
  await serveRegistry(`${dir}/layout`, `${home}/registry-ca.pem`)
  const until = (script: string): Promise<string> =>
    sh(
      `until out=$({ ${script}; } 2>&1); do [ $SECONDS -lt 90 ] || { echo "$out"; kubectl events; exit 1; }; sleep .2; done; echo "$out"`,
    )
  return { home, layout: `${dir}/layout`, proxied: serveProxy(), sh, until }
}

function rerunInNamespaces(t: Test): never {
  for (const program of ['kubectl', 'sudo', 'slirp4netns', 'newuidmap'])
    if (spawnSync('sh', ['-c', `command -v ${program}`]).status !== 0) skipFile(t, `needs ${program}`)
  const dir = mkdtempSync('/var/tmp/skedia-machine-')
  const env = { ...process.env, SKEDIA_USER_MACHINE: dir }
  const { status } = spawnSync('unshare', ['--net', '--mount', ...process.argv], { env, stdio: 'inherit' })
  platform.files.removeTree(dir)
  process.exit(status ?? 1)
}

/** Knows only registry.test, so proxied.test can be reached only through the proxy. */
function serveNames(): void {
  const socket = createSocket('udp4', (bytes, from) => {
    const { id, questions = [] } = dnsPacket.decode(bytes)
    const answers = questions
      .filter(({ name, type }) => name === 'registry.test' && type === 'A')
      .map(({ name }) => ({ name, type: 'A' as const, ttl: 60, data: hostAddress }))
    const flags = dnsPacket.RECURSION_AVAILABLE
    socket.send(
      dnsPacket.encode({ type: 'response', id, flags, questions, answers }),
      from.port,
      from.address,
    )
  })
  socket.bind(53, '127.0.0.53').unref()
}

function serveProxy(): readonly string[] {
  const targets: string[] = []
  const server = createServer().on('connect', ({ url = '' }, client) => {
    targets.push(url)
    client.write('HTTP/1.1 200 OK\r\n\r\n')
    pipeline(client, connect(registryPort, hostAddress), client, () => {})
  })
  server.listen(proxyPort, '127.0.0.1').unref()
  return targets
}

/** Serves one image under every name. Its top layer replaces the contents of /app, which user 1234 owns. */
async function serveRegistry(layout: string, caFile: string): Promise<void> {
  const web = defined(webImages(readFileSync('/bin/busybox'), machineArchitecture())[0], 'the web image')
  const layer = (...names: readonly string[]) => [
    { type: 'directory', path: 'app', mode: 0o700, owner: 1234 } as const,
    ...names.map((name) => ({ type: 'file', path: `app/${name}`, content: '', mode: 0o644 }) as const),
  ]
  const layers = [...web.layers, layer('old'), layer('.wh..wh..opq', 'new', 'gone'), layer('.wh.gone')]
  await writeLayout(platform, layout, [{ ...web, name: 'loaded.test/app:1', layers }])
  const [manifest] = JSON.parse(readFileSync(`${layout}/index.json`, 'utf8')).manifests
  const dnsNames = ['registry.test', 'proxied.test']
  const { certificate, privateKey } = await createSelfSigned({
    commonName: 'registry',
    dnsNames,
    ipAddresses: [],
    days: 1,
  })
  writeFileSync(caFile, certificate)
  const serve: RequestListener = ({ url = '' }, response) => {
    const digest: string = /sha256:\w+$/.exec(url)?.[0] ?? manifest.digest
    response.setHeader('content-type', manifest.mediaType).setHeader('docker-content-digest', digest)
    response.end(readFileSync(`${layout}/blobs/${digest.replace(':', '/')}`))
  }
  createTlsServer({ cert: certificate, key: privateKey }, serve).listen(registryPort, hostAddress).unref()
  createServer(serve).listen(registryPort, '127.0.0.1').unref()
}
