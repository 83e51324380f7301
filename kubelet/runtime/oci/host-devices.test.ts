import t from 'tap'
import { deviceAt, hostDevices } from './host-devices.ts'

t.test('devices have a type and device numbers, and other files are ignored', async (t) => {
  t.match(deviceAt('/dev/null'), [{ path: '/dev/null', type: 'c', major: 1, minor: 3, fileMode: 0o666 }])
  t.same(deviceAt('/dev'), [])
  t.same(deviceAt('/dev/no-such-device'), [])
  t.ok(hostDevices('/dev').some(({ path }) => path === '/dev/null'))
})
