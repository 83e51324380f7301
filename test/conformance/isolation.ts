/**
 * Keeps the suite's traffic on this machine. The run has a network namespace whose only way out would be
 * loopback, and a mount namespace in which the DNS server is a stub that knows no name. It has a PID
 * namespace too, because storage tests enter the mount namespace of process 1.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { kill } from 'node:process'
import type { Files } from '../../lib/platform/files.ts'

const resolverAddress = '127.0.0.53'
/** The address at which the nodes, which have network namespaces of their own, reach the run's namespace. */
export const runAddress = '198.18.0.1'

/** `$0` is the directory with the replacement files. The shell stays, as process 1, to reap orphans. */
const setup = `set -e
ip link set lo up
ip address add ${runAddress}/32 dev lo
mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
for file in resolv.conf nsswitch.conf; do mount --bind "$0/$file" "/etc/$file"; done
mount --make-rshared /
set +e
"$@" &
trap 'kill $!; isInterrupted=1' TERM
while isInterrupted=; wait $!; code=$?; [ "$isInterrupted" ]; do :; done
exit $code`

/** The arguments of `unshare` that run `command` in new namespaces. Writes two files to `directory`. */
export function isolatedArguments(
  files: Files,
  directory: string,
  command: readonly string[],
): readonly string[] {
  files.write(`${directory}/resolv.conf`, `nameserver ${resolverAddress}\n`)
  // Other sources, such as systemd-resolved, are reached through Unix sockets, which cross the namespace.
  const sources = files.readText('/etc/nsswitch.conf').replace(/^hosts:.*$/m, 'hosts: files dns')
  files.write(`${directory}/nsswitch.conf`, sources)
  const namespaces = ['--net', '--mount', '--propagation', 'private', '--pid', '--kill-child', '--mount-proc']
  return [...namespaces, 'sh', '-c', setup, directory, ...command]
}

/** `unshare` does not pass signals on. */
export function stopIsolated(files: Files, unsharePid: number): void {
  const init = Number(files.readText(`/proc/${unsharePid}/task/${unsharePid}/children`))
  kill(init > 0 ? init : unsharePid, 'SIGTERM')
}

const headerBytes = 12

/** Responds to every query with NXDOMAIN (RFC 1035, section 4.1.1). */
export async function startStubResolver(): Promise<{ close(): void }> {
  const socket = createSocket('udp4')
  socket.on('message', (query, { port, address }) => {
    if (query.length < headerBytes) return
    const response = Buffer.from(query)
    // Keep the opcode and RD; set QR, RA and the response code.
    response.writeUInt16BE((query.readUInt16BE(2) & 0x7900) | 0x8083, 2)
    socket.send(response, port, address)
  })
  socket.bind(53, resolverAddress)
  await once(socket, 'listening')
  return {
    close: () => {
      socket.close()
    },
  }
}
