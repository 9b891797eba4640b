# The Rails site. See site.ts for its pages and the protocol.
require "json"
require "logger"
require "stringio"
require "active_support/all"
require "action_controller"
require "dalli"

config = ActiveSupport::OrderedOptions.new
def config.session_store(name, options) = self.session = [name, options]
eval(ENV.fetch("SETTINGS"))
CACHE = ActiveSupport::Cache.lookup_store(*config.cache_store)
# The store logs an error instead of raising it.
log = StringIO.new
ActiveSupport::Cache::Store.logger = Logger.new(log, level: :error)
Dalli.logger = Logger.new(nil)

class PagesController < ActionController::Metal
  def show
    page, *args = params[:url].split("/")
    self.response_body = send("#{page}_page", *args).to_s
  end

  private

  def user_page = session[:user] || "-"

  def login_page(name)
    reset_session
    session.update(user: name, data: ENV.fetch("DATA"))
    user_page
  end

  def logout_page
    reset_session
    user_page
  end

  def home_page(name, fragment)
    session.update(user: name, data: ENV.fetch("DATA")) if name != "-"
    CACHE.fetch("views/#{fragment}") { "html" }
    user_page
  end

  def visits_page = session[:visits] = session[:visits].to_i + 1

  def render_page(group)
    misses = 0
    20.times do |number|
      CACHE.fetch(["views", group, number], expires_in: 600) do
        misses += 1
        ENV.fetch("DATA")
      end
    end
    misses
  end

  def delete_page(group) = 10.times.count { |number| CACHE.delete(["views", group, number]) }

  # The page never expires, and cannot be compressed.
  def large_page(number)
    page = CACHE.read("views/#{number}") || store("views/#{number}", Random.bytes(40_000))
    page.hash
  end

  def clear_page
    keys = Array.new(20) { |number| "views/#{number}" }
    keys.each { |key| store(key, "old") }
    CACHE.clear or raise "the cache was not cleared"
    CACHE.read_multi(*keys).size
  end

  def store(key, value) = CACHE.write(key, value) ? value : raise("#{key} was not stored")
end

def now_ms = Process.clock_gettime(Process::CLOCK_MONOTONIC, :float_millisecond)

store, options = config.session
options[:cache] = CACHE if store == :cache_store
sessions = ActionDispatch::Session.const_get(store.to_s.camelize).new(PagesController.action(:show), options)
browser = Rack::MockRequest.new(ActionDispatch::Cookies.new(sessions))
$stdout.sync = true
$stdin.each_line do |line|
  url, cookie = line.split
  log.string = +""
  env = { "action_dispatch.cookies_same_site_protection" => proc { :lax } }
  env["HTTP_COOKIE"] = "_session_id=#{cookie}" if cookie != "-"
  start = now_ms
  response = browser.get("/?url=#{url}", env)
  ms = now_ms - start
  raise "#{response.status} #{response.errors}" unless response.ok?
  cookie = response["Set-Cookie"].to_s[/_session_id=(\h+)/, 1] || cookie
  puts JSON.generate(isServed: true, body: response.body, errors: log.string + response.errors, cookie: cookie, ms: ms)
rescue => error
  puts JSON.generate(isServed: false, body: "-", errors: log.string + error.inspect, cookie: cookie, ms: now_ms - start)
end
