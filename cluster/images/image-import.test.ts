import t from 'tap'
import { writeLayout } from '../../kubelet/images/image-build.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { importImage } from './image-import.ts'
import { fakeShell } from '../host/testing/fakes.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })

void t.test(
  'an image is imported from the first program that has it, or all failures are reported',
  async (t) => {
    const dir = t.testdir()
    const cluster = planCluster({
      name: 'a',
      id: 'abc123',
      token: 't',
      createdAt: '',
      skediaVersion: '',
      shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
      basePort: 6443,
      runtime: { kind: 'runc' },
      networkIndex: 0,
    })
    await writeLayout(platform, `${dir}/layout`, [
      { name: 'localhost/app:dev', architecture: 'amd64', layers: [], config: {} },
    ])
    const save = `#!/bin/sh\n[ "$*" = "save -- app:dev" ] && [ -p /dev/stdout ] && exec tar -C "\${0%/*}/layout" -cf - .\necho "no such image" >&2; exit 1\n`
    platform.files.write(`${dir}/podman`, save, { mode: 0o755 })
    const programs = [`${dir}/docker`, `${dir}/podman`]
    t.match(await importImage(platform, fakeShell(), { cluster, dir }, { name: 'app:dev', programs }), [
      'docker.io/library/app:dev',
    ])
    await t.rejects(importImage(platform, fakeShell(), { cluster, dir }, { name: 'other:1', programs }), {
      code: 'E_IMAGE',
      found: /docker is not installed; .*no such image/,
    })
    t.same(platform.files.list(`${dir}/images/tmp`), [])
  },
)
