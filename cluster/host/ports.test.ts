import t from 'tap'
import { type ByteConnection, type Network, NetworkError } from '../../lib/platform/network.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { chooseBasePort, defaultBasePort } from './ports.ts'
import { FakeProcesses } from './testing/fakes.ts'

/** A fake loopback on which some ports are in use. */
function platformWith(taken: readonly number[]) {
  const refuse = () => Promise.reject(new Error('not in this test'))
  const network: Network = {
    listenClients: refuse,
    grpcChannel: () => {
      throw new Error('not in this test')
    },
    listenFrames: refuse,
    dialFrames: refuse,
    listenHttp: refuse,
    dialBytes: refuse,
    openDatagrams: refuse,
    httpClient: () => {
      throw new Error('not in this test')
    },
    listenBytes: ({ address }) =>
      taken.includes(address.port)
        ? Promise.reject(new NetworkError({ code: 'EADDRINUSE', message: 'in use', maybeDelivered: false }))
        : Promise.resolve({ address, close: () => Promise.resolve() }),
  }
  return { network, processes: new FakeProcesses() }
}

const plan = (basePort: number) => [
  { name: 'f1', port: basePort },
  { name: 'm1', port: basePort + 11 },
]

void t.test('the default range is used if it is free', async (t) => {
  const chosen = await chooseBasePort(platformWith([]), {
    requested: undefined,
    reserved: new Set(),
    plan,
  })
  t.same(chosen, { basePort: defaultBasePort, conflict: undefined })
})

void t.test('a port that answers is busy, even if it can be bound as on macOS', async (t) => {
  const platform = platformWith([])
  const answering = { cancel: () => {} } as ByteConnection
  const network: Network = {
    ...platform.network,
    dialBytes: (options) =>
      options.address.port === defaultBasePort
        ? Promise.resolve(answering)
        : platform.network.dialBytes(options),
  }
  const chosen = await chooseBasePort(
    { ...platform, network },
    { requested: undefined, reserved: new Set(), plan },
  )
  t.match(chosen, { basePort: defaultBasePort + portBlockSize, conflict: { port: defaultBasePort } })
})

void t.test('a busy port is reported, and moves the cluster to the next range', async (t) => {
  const chosen = await chooseBasePort(platformWith([6454]), {
    requested: undefined,
    reserved: new Set(),
    plan,
  })
  t.same(chosen, { basePort: 6563, conflict: { name: 'm1', port: 6454, holder: 'another process' } })
})

void t.test("a stopped cluster's ports stay reserved", async (t) => {
  const chosen = await chooseBasePort(platformWith([]), {
    requested: undefined,
    reserved: new Set([6443]),
    plan,
  })
  t.match(chosen, { basePort: 6563, conflict: { name: 'f1', holder: 'another cluster on this machine' } })
})

void t.test('a busy port in an explicit range is an error', async (t) => {
  const choosing = chooseBasePort(platformWith([9011]), {
    requested: 9000,
    reserved: new Set(),
    plan,
  })
  const error = await choosing.catch((caught: unknown) => caught)
  t.ok(error instanceof CliError)
  t.match(error, { code: 'E_PORT_IN_USE', exitCode: 73, message: 'm1 cannot listen on 127.0.0.1:9011' })
})
