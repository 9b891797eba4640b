# A Rails controller that times its pages. See sites.ts for the protocol.
require "logger"
require "active_support/all"
require "action_controller"
require "dalli"

config = ActiveSupport::OrderedOptions.new
def config.session_store(_name, options) = self.session_options = options
eval(ENV.fetch("SETTINGS"))
CACHE = ActiveSupport::Cache.lookup_store(*config.cache_store)
Dalli.logger = Logger.new(nil)

class PagesController < ActionController::Metal
  def show
    self.response_body = send("#{params[:page]}_page").to_s
  end

  private

  def key(number) = ["views", params[:group], number]

  def render_page
    misses = 0
    20.times do |number|
      CACHE.fetch(key(number), expires_in: 600) do
        misses += 1
        ENV.fetch("DATA")
      end
    end
    misses
  end

  def delete_page = 10.times.count { |number| CACHE.delete(key(number)) }

  def login_page
    reset_session
    session.update(user: "alice", data: ENV.fetch("DATA"))
    visit_page
  end

  def visit_page = session[:user]
end

def now_ms = Process.clock_gettime(Process::CLOCK_MONOTONIC, :float_millisecond)

options = { cache: CACHE, **config.session_options }
sessions = ActionDispatch::Session::CacheStore.new(PagesController.action(:show), options)
browser = Rack::MockRequest.new(ActionDispatch::Cookies.new(sessions))
cookie = nil
$stdout.sync = true
$stdin.each_line do |line|
  action, group = line.split
  env = { "action_dispatch.cookies_same_site_protection" => proc { :lax } }
  env["HTTP_COOKIE"] = cookie if action == "visit"
  start = now_ms
  response = browser.get("/?page=#{action}&group=#{group}", env)
  milliseconds = now_ms - start
  cookie = response["Set-Cookie"][/_session_id=\h+/] if action == "login"
  puts "#{milliseconds} #{response.body}"
end
