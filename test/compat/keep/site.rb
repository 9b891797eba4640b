# A Rails controller with sessions and a cached fragment. See frameworks.ts for the protocol.
require "logger"
require "stringio"
require "active_support/all"
require "action_controller"
require "dalli"

config = ActiveSupport::OrderedOptions.new
def config.session_store(_name, options) = self.session_options = options
eval(ENV.fetch("SETTINGS"))
CACHE = ActiveSupport::Cache.lookup_store(*config.cache_store)
# The store logs an error instead of raising it.
errors = StringIO.new
ActiveSupport::Cache::Store.logger = Logger.new(errors, level: :error)
Dalli.logger = Logger.new(nil)

class PagesController < ActionController::Metal
  def show
    if params[:name] == "logout"
      reset_session
    else
      session.update(user: params[:name], data: ENV.fetch("DATA")) if params[:name] != "-"
      CACHE.fetch("views/#{params[:fragment]}") { "html" }
    end
    self.response_body = session[:user] || "-"
  end
end

options = { cache: CACHE, **config.session_options }
sessions = ActionDispatch::Session::CacheStore.new(PagesController.action(:show), options)
browser = Rack::MockRequest.new(ActionDispatch::Cookies.new(sessions))
$stdout.sync = true
$stdin.each_line do |line|
  cookie, name, fragment = line.split
  errors.string = +""
  env = { "action_dispatch.cookies_same_site_protection" => proc { :lax } }
  env["HTTP_COOKIE"] = "_session_id=#{cookie}" if cookie != "-"
  response = browser.get("/?name=#{name}&fragment=#{fragment}", env)
  problems = errors.string + response.errors
  raise "#{response.status} #{problems}" unless response.ok?
  cookie = response["Set-Cookie"].to_s[/_session_id=(\h+)/, 1] || cookie
  puts "ok #{cookie} #{response.body} #{problems.presence&.inspect}"
rescue => error
  puts "failed #{cookie} - #{error.message.inspect}"
end
