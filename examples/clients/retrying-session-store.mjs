/**
 * Makes a store of connect-memcached repeat each call that has not succeeded within 2 s. Its client
 * never answers a call whose connection closes, and reports a server error as a miss.
 *
 * Copy this file into your application, and call `addRetries(store)` before you use the store.
 */
export function addRetries(store) {
  for (const name of ['get', 'set', 'touch', 'del']) {
    const call = store.client[name].bind(store.client)
    store.client[name] = (...args) => {
      const done = args.pop()
      let attempts = 0
      let isOver = false
      let timer
      const finish = (error, value) => {
        if (isOver) return
        isOver = true
        clearTimeout(timer)
        done(error, value)
      }
      const attempt = () => {
        if (++attempts > 4) return finish(new Error('the session store does not answer'))
        timer = setTimeout(attempt, 2_000)
        call(...args, (error, value) => {
          if (!error && !(name === 'get' && value === false)) finish(null, value)
        })
      }
      attempt()
    }
  }
}
