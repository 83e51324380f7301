/** The tutorial in docs/tutorials/rollouts.md, and a database on a running cluster, by an ordinary user. */
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { enterUserMachine } from '../host/user-machine.ts'
import { commandsOf } from '../manual.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const page = 'docs/tutorials/rollouts.md'
const { home, sh } = await enterUserMachine(t)
const limits = { timeout: 240_000 }
t.setTimeout(3 * limits.timeout)
await sh('ln -s ../project/examples .')

async function follow(heading: string): Promise<string> {
  const script = commandsOf(page, heading).map(
    (command) => `${command.replace(/^npx /, '')} 2>&1 || echo "exit $?"`,
  )
  const printed = await sh(script.join('\n'))
  t.comment(printed)
  return printed
}

/** A primary that keeps its values in files, and serves them through CGI. */
function database(volume: string): string {
  return `
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data: {add: "#!/bin/sh\\necho $QUERY_STRING >>/www/data/values && printf '\\\\r\\\\n'\\n"}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {statefulset.kubernetes.io/pod-name: db-0}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates: [{metadata: {name: claim}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: memory, emptyDir: {}}, {name: cgi, configMap: {name: db, defaultMode: 493}}]
      containers:
        - name: db
          image: skedia.local/web:1
          command: [sh, -c, 'touch /www/data/values; exec web >/dev/null 2>&1']
          volumeMounts: [{name: ${volume}, mountPath: /www/data}, {name: cgi, mountPath: /www/cgi-bin}]
`
}

const databaseTest = `
install: {manifests: db.yaml}
primary: test $HOSTNAME = db-0
settled: test -e /www/data/values
client:
  image: skedia.local/web:1
  env: {ADD: 'http://db:8080/cgi-bin/add', LITERAL: '$(ADD) $$'}
  files: [add]
  write: ./add
  read: test "$LITERAL" = '$(ADD) $$' && wget -qO- http://db:8080/data/values
steps:
  - delete: secondary
  - delete: primary
  - {kill: primary, for: 1s}
`

await t.test('the broken example fails, and its page names the cause', { ...limits }, async (t) => {
  const printed = await follow('Run the test')
  t.match(
    printed,
    /✗ violated\n.*failed-requests: step 1, delete any[^]*failed after SIGTERM[^]*Remedy: .*preStop[^]*exit 1/,
  )
  t.match(readFileSync(`${home}/runs/latest/report.html`, 'utf8'), '"name":"requests-after-sigterm"')
  await t.rejects(sh('skedia replay runs/latest'), /failed-requests: step 1/)
  const remedy = /give its container (.*)\.\n/.exec(printed)?.[1]
  t.equal(
    readFileSync('examples/rollout/web-fixed.yaml', 'utf8').includes(`${remedy}`),
    true,
    'the fixed example follows the remedy',
  )
})

await t.test('a cluster starts for the remaining tests', { ...limits }, async (t) => {
  t.match(await follow('Start a cluster for several attempts'), 'n1 n2 n3 n4 Ready')
})

await t.test(
  'the fixed example holds on a running cluster, and leaves only what was there',
  { ...limits },
  async (t) => {
    await sh(
      'kubectl create deployment web --image skedia.local/web:1; kubectl rollout status deployment/web',
    )
    const objects = () =>
      sh(
        'kubectl get all,configmap,pvc,pv,namespace -A -o name; kubectl get nodes -o jsonpath={..unschedulable}',
      )
    const before = await objects()
    t.match(
      await follow('Apply the remedy'),
      /namespace test-app[^]*✓ held: every step[^]*3 of 3 steps held[^]*CPU\n$/,
    )
    t.equal(await objects(), before)
    writeFileSync(
      `${home}/same.yaml`,
      "install: {manifests: examples/rollout/web.yaml, namespace: default}\nclient: {http: 'http://web:8080'}",
    )
    await t.rejects(sh('skedia test-app same.yaml --name skedia'), /exit 2[^]*already has the Deployment web/)
    t.equal(await objects(), before, 'after a refusal')
    const interrupted =
      'set -m; skedia test-app examples/rollout/fixed.yaml --name skedia 2>progress & until grep -q "step 1" progress; do sleep .2; done; kill -INT $!; wait $!'
    await t.rejects(sh(interrupted), /exit 130/)
    t.equal(await objects(), before, 'after Ctrl-C')
  },
)

await t.test(
  'a database loses writes in the step that deletes its primary, unless it has a claim',
  { ...limits },
  async (t) => {
    writeFileSync(`${home}/test.yaml`, databaseTest)
    writeFileSync(`${home}/add`, '#!/bin/sh\r\nwget -qO- "$ADD?$VALUE"\r\n')
    const test = async (volume: string) => {
      writeFileSync(`${home}/db.yaml`, database(volume))
      const printed = await sh('skedia test-app test.yaml --name skedia --json --junit junit.xml || true')
      t.comment(printed)
      return JSON.parse(printed)
    }
    const lossy = await test('memory')
    t.match(lossy, {
      result: 'violated',
      steps: [
        { name: 'delete secondary (db-1)', result: 'held' },
        { name: 'delete primary (db-0)', result: 'violated', causes: [{ name: 'no-claim' }] },
        { result: 'held' },
      ],
    })
    t.ok(lossy.steps[1].lostWrites > 10)
    t.match(
      readFileSync(`${home}/junit.xml`, 'utf8'),
      /name="2\. delete primary \(db-0\)" time="[\d.]+"><failure message="\d+ acknowledged writes lost/,
    )
    t.match(await test('claim'), { result: 'held', report: null })
    t.equal(await sh('kubectl get pvc -A -o name'), '')
  },
)
