%% Erlang's amqp_client with its defaults. ../default_services.py describes the program.
%%! +sbwt none +sbwtdcpu none +sbwtdio none
-include_lib("amqp_client/include/amqp_client.hrl").

main([Url, Results | Jobs]) ->
    logger:set_primary_config(level, none),
    {ok, _} = application:ensure_all_started(amqp_client),
    Output = connect(Url),
    Method = #'basic.publish'{routing_key = list_to_binary(Results)},
    Publish = fun(Body) -> ok = amqp_channel:call(Output, Method, #amqp_msg{payload = Body}) end,
    case Jobs of
        [] -> publish(Publish, io:get_line(""));
        [Queue] ->
            Channel = connect(Url),
            monitor(process, Channel),
            amqp_channel:subscribe(Channel, #'basic.consume'{queue = list_to_binary(Queue)}, self()),
            work(Channel, Publish)
    end.

connect(Url) ->
    {ok, Parameters} = amqp_uri:parse(Url),
    {ok, Connection} = amqp_connection:start(Parameters),
    {ok, Channel} = amqp_connection:open_channel(Connection),
    Channel.

%% The library writes in the background, and gets half a second for that.
publish(_, eof) -> timer:sleep(500);
publish(Publish, Line) ->
    {ok, Body} = file:read_file(string:trim(Line)),
    Publish(Body),
    io:format("sent~n"),
    publish(Publish, io:get_line("")).

work(Channel, Publish) ->
    receive
        {#'basic.deliver'{delivery_tag = Tag}, #amqp_msg{payload = Body}} ->
            io:format("~s~n", [binary:part(Body, 0, 8)]),
            io:get_line(""),
            try Publish(Body) after amqp_channel:call(Channel, #'basic.ack'{delivery_tag = Tag}) end,
            work(Channel, Publish);
        {'DOWN', _, _, _, _} -> halt(1)
    end.
