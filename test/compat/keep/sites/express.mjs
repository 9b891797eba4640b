// express.mjs PORT ACTION ARGUMENT: express-session with connect-memcached, without a prefix.
import { once } from 'node:events'
import connectMemcached from 'connect-memcached'
import express from 'express'
import session from 'express-session'

const [port, action, argument] = process.argv.slice(2)
const store = new (connectMemcached(session))({ hosts: [`127.0.0.1:${port}`] })
const names = ['page:home', 'page:prices', 'page:about']
const call = (name, ...args) =>
  new Promise((resolve) => store.client[name](...args, (_, result) => resolve(result)))

const app = express()
app.use(session({ store, secret: 'only for this test', resave: false, saveUninitialized: false }))
app.get('/login', (request, response) => {
  request.session.user = argument
  response.end()
})
app.get('/user', (request, response) => response.end(request.session.user))
app.get('/fill', async (_, response) => {
  for (const name of names) await call('set', name, 'page', 3600)
  response.end()
})
app.get('/cached', async (_, response) => {
  response.end(`${Object.keys(await call('getMulti', names)).length}`)
})
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')
const headers = action === 'user' ? { cookie: argument } : {}
const response = await fetch(`http://127.0.0.1:${server.address().port}/${action}`, { headers })
const body = await response.text()
process.stdout.write(action === 'login' ? response.headers.get('set-cookie').split(';')[0] : body)
process.exit()
